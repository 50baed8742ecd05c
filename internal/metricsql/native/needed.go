package native

import "sort"

// MetricsQL also looks at the samples around a range such as [5m]. So a step reads a margin before that window
// (Window.Before), and in a range query also one after it (Window.Ahead). The margins are long enough to bridge a
// pause of a series. This file finds the small part of them that a step really needs.

// Beside is the number of samples that a step needs on each side of its window, at most.
const Beside = neighbours + 1

// BesideTime is the time in which a series has that many samples, if it is scraped at least every five minutes.
// An eighth is added for late scrapes.
const BesideTime = Beside * Silence * 9 / 8

// Widening returns by how much a window that is too short for its samples may widen at most.
// The other half of the margin is left for the sample before the window.
func (w *Window) Widening() int64 {
	if w.Widens {
		return w.Before / 2
	}
	return 0
}

// skippedMin is the shortest part of a margin whose samples are worth leaving out, in milliseconds.
const skippedMin = 50 * 60_000

// UsualBefore returns the part of Before that is read of every series. Only a series with a pause needs the rest.
func (w *Window) UsualBefore() int64 {
	usual := w.Widening() + BesideTime
	isGraph := w.Ahead > 0 // Only range queries look ahead.
	if !isGraph || w.Before-usual < skippedMin {
		return w.Before
	}
	return usual
}

// needed returns the points [from, to) that decide the step whose window ends at closes.
// point returns the time of one of n points, and whether that point is a sample. A NaN is none.
func (w *Window) needed(n int, closes int64, point func(k int) (t int64, isSample bool)) (from, to int) {
	after := func(t int64) int {
		return sort.Search(n, func(k int) bool {
			pointTime, _ := point(k)
			return pointTime > t
		})
	}
	// pass moves a position over Beside samples, backwards with -1 and forwards with 1.
	pass := func(k, direction int) int {
		for passed := 0; passed < Beside; k += direction {
			next := min(k, k+direction)
			if next < 0 || next >= n {
				break
			}
			if _, isSample := point(next); isSample {
				passed++
			}
		}
		return k
	}
	end, width := after(closes), w.Width
	to = pass(end, 1)
	if w.Widens { // The samples around the window's end tell the interval.
		times, at := make([]int64, 0, 2*Beside), 0
		for k := pass(end, -1); k < to; k++ {
			if t, isSample := point(k); isSample {
				times = append(times, t)
			}
			if k < end {
				at = len(times)
			}
		}
		width = w.widened(intervalAt(times, at, closes-w.Width-w.Before, closes+w.Ahead))
	}
	return pass(after(closes-width), -1), to
}
