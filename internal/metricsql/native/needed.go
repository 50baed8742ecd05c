package native

import "sort"

// MetricsQL is the query language of VictoriaMetrics. Unlike in PromQL, a function such as rate(x[5m]) also uses
// samples outside its window of five minutes. It takes the last sample before the window, and it estimates the scrape
// interval from the samples nearby.
//
// So each step of a query selects extra time, called a margin, before the window (Window.Before). A range query also
// selects a margin after it (Window.Ahead). The margin before is long, to reach across a pause in a series. This file
// finds the small part of the margins that decides the result, so that a query can skip the rest. Times are in
// milliseconds.

// Beside is the most samples that a step needs on each side of its window. They give the distances from which
// intervalAt estimates the scrape interval.
const Beside = neighbours + 1

// BesideTime is the time in which a series has Beside samples, if it is scraped at least every five minutes (Silence).
// An eighth is added for late scrapes.
const BesideTime = Beside * Silence * 9 / 8

// Widening returns the most by which the window may grow. MetricsQL widens some windows that are shorter than the
// scrape interval. That may use half of the margin, and the other half is left for the sample before the window.
func (w *Window) Widening() int64 {
	if w.Widens {
		return w.Before / 2
	}
	return 0
}

// skippedMin is the least time that is worth skipping: 50 minutes. For less, UsualBefore returns the whole margin.
const skippedMin = 50 * 60_000

// UsualBefore returns how much of the margin before the window a query reads for every series. Only a series with a
// pause needs the rest of the margin.
func (w *Window) UsualBefore() int64 {
	usual := w.Widening() + BesideTime
	isGraph := w.Ahead > 0 // Only range queries look ahead.
	if !isGraph || w.Before-usual < skippedMin {
		return w.Before
	}
	return usual
}

// needed returns the indexes [from, to) of the points that decide one step: those in the window, and Beside samples on
// each side. The window ends at the time closes. The series has n points in the order of time. point returns the time
// of point k, and whether it counts as a sample, which a NaN does not.
func (w *Window) needed(n int, closes int64, point func(k int) (t int64, isSample bool)) (from, to int) {
	// after returns the index of the first point that is later than t.
	after := func(t int64) int {
		return sort.Search(n, func(k int) bool {
			pointTime, _ := point(k)
			return pointTime > t
		})
	}
	// pass moves the index k over Beside samples, backwards with the direction -1 and forwards with 1.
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
