package repair

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

//test:unraced
func TestDamagedTableIsReplaced(t *testing.T) {
	places := map[string]func(size int64) int64{
		"first block": func(int64) int64 { return 10 },
		"a block":     func(size int64) int64 { return size / 2 },
		"properties":  func(int64) int64 { return -200 },
		"footer":      func(int64) int64 { return -20 },
	}
	for name, place := range places {
		for state, sealed := range map[string]bool{"sealed": true, "flushed": false} {
			t.Run(name+"/"+state, func(t *testing.T) {
				inGroup(t, func(t *testing.T, g *group) { replaceTable(t, g, sealed, place) })
			})
		}
	}
}

func replaceTable(t *testing.T, g *group, sealed bool, place func(size int64) int64) {
	g.write("m", 3)
	g.write("m", 2)
	if sealed {
		g.seal()
	}
	g.must(g.b.db.Flush(t.Context())) // the others flush when they are asked
	path, size := g.b.largestTable()
	flip(t, path, place(size))
	g.b.scrub()
	if !g.b.queue.Has(Samples) {
		t.Fatal("the scrubber has not found the damage")
	}
	g.b.restart()
	g.write("later", 3)
	g.b.mend()
	g.b.has("m", 2*metricSamples)
	g.b.has("later", metricSamples)
	if rows, err := g.b.store.RowsIn(filepath.Base(path)); len(rows) > 0 || err != nil {
		t.Errorf("the store still reads the damaged file: %v", err)
	}
	g.b.sound()
	g.b.has("later", metricSamples)
	g.seal()
	want, err := g.a.db.SealedDigest()
	g.must(err)
	if got, err := g.b.db.SealedDigest(); got != want || err != nil {
		t.Errorf("digest %s, want %s: %v", got, want, err)
	}
}

func TestWindowsComeWithTheirPartition(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("m", 3)
		g.must(g.b.db.Flush(t.Context())) // from here on the replicas number generations differently
		g.b.restart()
		g.write("n", 3)
		g.seal()
		g.b.spoil()
		if _, warned := g.b.count("m"); !warned {
			g.b.count("n")
		}
		g.b.mend()
		g.b.sound()
		parts, err := g.b.db.Partitions()
		if err != nil || len(parts) != 2 {
			t.Fatalf("want samples and windows: %+v %v", parts, err)
		}
		if made, err := g.b.db.Downsample(t.Context()); len(made) > 0 || err != nil {
			t.Errorf("the windows do not count as made of the copy: %+v %v", made, err)
		}
	})
}

func TestReplicaThatLagsIsNoSource(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("early", 2)
		g.seal()
		g.c.lags = true
		g.write("late", 2)
		g.seal()
		g.b.spoil()
		g.b.scrub()
		g.a.down = true
		g.b.mend()
		if err := g.b.queue.Err(); err == nil || !strings.Contains(err.Error(), "lags behind") {
			t.Errorf("with only a source that lags: %v", err)
		}
		g.a.down = false
		g.b.mend()
		g.b.has("early", metricSamples)
		g.b.has("late", metricSamples)
		g.b.sound()
	})
}

func TestReplicaThatGaveUpADeletionIsNoSource(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("secret", 2)
		g.write("kept", 2)
		g.seal()
		g.c.givesUp = true
		g.remove("secret")
		g.c.restart()
		if n, warned := g.c.count("secret"); n > 0 || !warned {
			t.Errorf("after giving up, c shows %d deleted samples (with a warning: %t)", n, warned)
		}
		g.b.spoil()
		g.b.scrub()
		g.b.mend()
		g.c.mend()
		for _, r := range []*replica{g.b, g.c} {
			r.has("secret", 0)
			r.has("kept", metricSamples)
			r.sound()
		}
	})
}

func TestReplicaBeforeADeletionIsNoSource(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("secret", 2)
		g.seal()
		need, err := g.a.db.Standing()
		g.must(err)
		need.Deleted = need.Unflushed
		if offer, err := g.c.db.Offer(t.Context(), daysAgo(2), need); err == nil {
			t.Errorf("a replica offers samples from before a deletion: %v", offer.Close())
		}
	})
}

func TestDeletionPassesOverDamage(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("secret", 2)
		g.write("kept", 2)
		g.write("secret", 4)
		g.seal()
		g.b.spoil()
		g.remove("secret")
		for range 2 {
			if n, warned := g.b.count("secret"); n > 0 || !warned {
				t.Errorf("b shows %d deleted samples (with a warning: %t)", n, warned)
			}
			g.b.restart()
		}
		g.write("secret", 2) // after the deletion, so it stays
		g.must(g.b.db.Flush(t.Context()))
		g.b.mend()
		g.b.has("secret", metricSamples)
		g.b.has("kept", metricSamples)
		g.b.sound()
	})
}

func TestWithoutASoundSourceNothingChanges(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("m", 2)
		g.seal()
		g.a.down = true
		g.c.spoil() // which c does not know
		path := g.b.spoil()
		before, _ := g.b.count("m")
		g.b.mend()
		if after, warned := g.b.count("m"); after != before || after == 0 || !warned {
			t.Errorf("b has %d samples, had %d (with a warning: %t)", after, before, warned)
		}
		if _, err := os.Stat(path); err != nil || g.b.queue.Has(Store) || !strings.Contains(g.b.queue.Err().Error(), "no sound source") {
			t.Errorf("%v, %v", err, g.b.queue.Err())
		}
		if !g.c.queue.Has(Samples) {
			t.Error("the source has not noticed its own damage")
		}
	})
}

// The table has the only bytes from which varve check --repair can correct the damage.
func TestTableStaysUntilItsPartitionIsReplaced(t *testing.T) {
	for name, spoil := range map[string]func(g *group){
		"without a summary": func(g *group) {
			// One table gets the samples and their summary.
			g.must(g.b.db.RewriteRows(g.t.Context(), []byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1}))
			path, _ := g.b.largestTable()
			g.b.stop()
			flip(g.t, path, -20)
			g.b.start()
			g.a.down = true
		},
		"hidden": func(g *group) {
			g.b.spoil()
			g.must(g.b.db.Hide(daysAgo(2), tsdb.MissedDeletion, errors.New("a block")))
			g.a.down = true
		},
		"with a source that responds once": func(g *group) {
			g.b.spoil()
			g.b.partitions.o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				g.a.down = true
				return g.b.dial(ctx, address)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, func(t *testing.T, g *group) {
				g.write("m", 2)
				g.must(g.b.db.Flush(t.Context()))
				g.c.down = true
				spoil(g)
				path, _ := g.b.largestTable()
				g.b.scrub()
				g.b.mend()
				rows, err := g.b.store.RowsIn(filepath.Base(path))
				g.must(err)
				repairs := g.b.queue.Status().Repairs
				if n, _ := g.b.count("m"); n < metricSamples && (len(rows) == 0 || len(repairs) > 0) {
					t.Errorf("b has %d samples, %d spans of the table, and the repairs %+v", n, len(rows), repairs)
				}
				g.c.down = false
				g.b.mend()
				g.b.has("m", metricSamples)
				g.b.sound()
			})
		})
	}
}

func TestSealOfAReplicaLeavesNothingOut(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("m", 2)
		g.must(g.b.db.Flush(t.Context()))
		g.b.spoil()
		if _, err := g.b.db.Seal(t.Context()); err == nil || g.b.store.SetAsideBytes() > 0 {
			t.Errorf("the seal went on without rows: %v", err)
		}
		g.b.mend()
		g.seal()
		g.b.has("m", metricSamples)
		g.b.sound()
	})
}

// sealAlone seals a stopped replica as a single node would, or an earlier release.
func (r *replica) sealAlone(change func(db *tsdb.DB) error) {
	r.must(r.db.Close())
	db, err := tsdb.Open(r.t.Context(), r.store, tsdb.Options{Shared: r})
	r.must(err)
	r.must(errors.Join(change(db), db.Close()))
	r.stop()
	r.must(os.RemoveAll(filepath.Join(r.queue.o.Store, markerFile)))
	r.start()
}

func TestIncompletePartition(t *testing.T) {
	for name, everywhere := range map[string]bool{"on one replica": false, "on all": true} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, func(t *testing.T, g *group) {
				g.write("m", 2)
				for _, r := range g.all() {
					if r == g.b || everywhere {
						g.must(r.db.Flush(t.Context()))
						r.spoil()
						r.sealAlone(func(db *tsdb.DB) error { _, err := db.Seal(t.Context()); return err })
					}
				}
				if s := g.b.queue.Status(); len(s.Pending) != 1 || s.Pending[0].Cause != Incomplete {
					t.Fatalf("pending: %+v", s.Pending)
				}
				g.b.mend()
				g.must(g.b.queue.Err()) // what is lost everywhere must not block copies and backups for good
				if n, warned := g.b.count("m"); warned != everywhere || (n == metricSamples) == everywhere {
					t.Errorf("b has %d samples (with a warning: %t)", n, warned)
				}
			})
		})
	}
}

func TestOutvotedSamplesAreKeptForAWeek(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		g.write("m", 2)
		g.write("n", 2)
		g.seal()
		d := tsdb.Deletion{Max: math.MaxInt64, Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, series.MetricName, "n")}}}
		for _, r := range []*replica{g.b, g.c} {
			r.sealAlone(func(db *tsdb.DB) error { _, err := db.Delete(t.Context(), d); return err })
		}
		g.must(g.b.partitions.Outvoted(daysAgo(2), []string{"b", "c"}))
		g.b.mend()
		g.b.has("n", metricSamples)
		pattern := filepath.Join(g.b.folder, outvotedFolder, "*")
		files, _ := filepath.Glob(pattern)
		if len(files) != 1 {
			t.Fatalf("files: %v", files)
		}
		packed, err := os.ReadFile(files[0])
		g.must(err)
		plain, err := gzip.NewReader(bytes.NewReader(packed))
		g.must(err)
		if text, err := io.ReadAll(plain); err != nil || strings.Count(string(text), `"__name__":"m"`) != 40 {
			t.Errorf("the file has %.200s: %v", text, err)
		}
		g.b.stop() // its store would tick through the week
		for _, after := range []struct {
			wait  time.Duration
			files int
		}{{outvotedKept - time.Hour, 1}, {outvotedKept, 0}} {
			g.b.queue.o.Now = func() time.Time { return time.Now().Add(after.wait) }
			g.b.queue.removeOutvoted()
			if files, _ := filepath.Glob(pattern); len(files) != after.files {
				t.Errorf("after %s there are %v", after.wait, files)
			}
		}
	})
}

func answerOf(frames ...[3]string) []byte {
	var buffer bytes.Buffer
	f := &framer{out: bufio.NewWriter(&buffer)}
	for _, frame := range frames {
		_ = errors.Join(f.write(frame[0][0], []byte(frame[1]), []byte(frame[2])), f.out.Flush()) // into memory
	}
	return buffer.Bytes()
}

func receive(answer []byte) (rows []string, err error) {
	f := &framer{in: bufio.NewReader(bytes.NewReader(answer))}
	err = f.receive(func(tsdb.Manifest) error { return nil }, func(key, value []byte) error {
		rows = append(rows, string(key)+"="+string(value))
		return nil
	})
	return rows, err
}

var wholeAnswer = answerOf([3]string{"m", "{}"}, [3]string{"r", "key", "value"}, [3]string{"e"})

func TestAnswerThatIsCutIsNoCopy(t *testing.T) {
	if rows, err := receive(wholeAnswer); err != nil || !slices.Equal(rows, []string{"key=value"}) {
		t.Fatal(rows, err)
	}
	for size := range wholeAnswer {
		if _, err := receive(wholeAnswer[:size]); !errors.Is(err, errSource) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

func FuzzReceive(f *testing.F) {
	f.Add(wholeAnswer)
	f.Add(answerOf([3]string{"x", "no"}))
	f.Add([]byte("r\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		if _, err := receive(answer); err != nil && !errors.Is(err, errSource) {
			t.Errorf("the source is not blamed: %v", err)
		}
	})
}
