package transfer

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
)

func TestASlowPipeSendsBeforeItsRequestIsFull(t *testing.T) {
	for _, end := range []string{"\n", "\r\n"} {
		bubble.Test(t, func(t *testing.T) {
			pipe, producer := io.Pipe()
			var sent atomic.Int64
			go func() {
				defer producer.Close()
				for began, n := time.Now(), int64(1); n <= 20; n++ {
					fmt.Fprint(producer, "m 1 ", time.Now().UnixMilli(), end)
					time.Sleep(3 * pipeSendsEvery)
					if time.Since(began) > gap.ShortImport && sent.Load() != n {
						t.Errorf("%d of %d samples are sent", sent.Load(), n)
					}
				}
			}()
			from, err := OpenLines("-", pipe, Exposition, LineOptions{})
			if err != nil {
				t.Fatal(err)
			}
			err = from.Read(t.Context(), Part{}, batchSink(func(b *series.Batch) error {
				sent.Add(int64(len(b.Timestamps)))
				return nil
			}))
			if err != nil || sent.Load() != 20 {
				t.Errorf("%d samples, %v", sent.Load(), err)
			}
		})
	}
}
