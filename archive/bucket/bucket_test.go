package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/internal/s3test"
)

func open(t *testing.T, o s3client.Options) *Bucket {
	b, err := New("s3://metrics/varve/", o, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func put(t *testing.T, b *Bucket, content []byte, sum [sha256.Size]byte) (time.Time, error) {
	file, err := os.Create(filepath.Join(t.TempDir(), "object"))
	if err == nil {
		defer file.Close()
		_, err = file.Write(content)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Put(t.Context(), "a", file, sum)
}

func TestPutReadsBack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := s3test.Serve(t, nil)
		b := open(t, s.Options())
		for _, size := range []int{10, s3client.PartBytes + 10} {
			content := bytes.Repeat([]byte("0123456789"), size/10)
			sum := sha256.Sum256(content)
			s.Set(s3test.Faults{Spoil: 1})
			if _, err := put(t, b, content, sum); !errors.Is(err, ErrChanged) {
				t.Errorf("a spoilt upload of %d bytes: %v", size, err)
			}
			s.Set(s3test.Faults{Fail: .1, SlowDown: .1, Cut: .2, Expire: 24 * time.Hour})
			if at, err := put(t, b, content, sum); err != nil || time.Until(at).Round(time.Hour) != 24*time.Hour {
				t.Errorf("an upload of %d bytes: %v, expires %v", size, err, at)
			}
			if _, err := put(t, b, []byte("damaged"), sum); err == nil || !bytes.Equal(s.Read("varve/a"), content) {
				t.Errorf("a damaged file has replaced the object: %v", err)
			}
			if got, err := b.Get(t.Context(), "a", 3, 4); string(got) != "3456" {
				t.Errorf("got %q, %v", got, err)
			}
		}
		if size := int64(1 << 40); int64(s3client.PartBytesFor(size))*10_000 < size {
			t.Error("a large object has too many parts")
		}
	})
}

func TestGetFailsSoonWithTheCause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := s3test.Serve(t, nil)
		b := open(t, s.Options())
		s.Write("varve/a", []byte("0123456789"))
		for _, c := range []struct {
			faults s3test.Faults
			name   string
			offset int64
			want   error
		}{
			{s3test.Faults{}, "b", 0, ErrMissing},
			{s3test.Faults{}, "a", 8, ErrChanged},
			{s3test.Faults{}, "a", 20, ErrChanged},
			{s3test.Faults{Glacier: "a"}, "a", 0, ErrCold},
			{s3test.Faults{Away: true}, "a", 0, ErrAway},
			{s3test.Faults{SlowDown: 1}, "a", 0, ErrAway},
			{s3test.Faults{Cut: 1}, "a", 0, ErrAway},
			{s3test.Faults{Delay: time.Hour}, "a", 0, ErrAway},
		} {
			s.Set(c.faults)
			began := time.Now()
			_, err := b.Get(t.Context(), c.name, c.offset, 4)
			if !errors.Is(err, c.want) || errors.Is(err, context.Canceled) || time.Since(began) > getSilenceMax {
				t.Errorf("%+v: %v after %s", c, err, time.Since(began))
			}
		}
	})
}

func TestListHasAllPagesOfItsPrefixOnly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := s3test.Serve(t, nil)
		for i := range 2100 {
			s.Write(fmt.Sprintf("varve/%04d", i), []byte("x"))
		}
		s.Write("varve2/other", []byte("x"))
		s.Set(s3test.Faults{Fail: .3, Cut: .3, Glacier: "2099"})
		all, err := open(t, s.Options()).List(t.Context())
		if err != nil || len(all) != 2100 || all[0].Name != "0000" || all[0].Cold || !all[2099].Cold {
			t.Errorf("%d objects, %v", len(all), err)
		}
	})
}

func TestRoundsOfGetsShareTheirConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := s3test.Serve(t, nil)
		s.Write("varve/a", []byte("0123456789"))
		s.Set(s3test.Faults{Delay: 30 * time.Millisecond})
		var dials atomic.Int64
		o := s.Options()
		o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return s.Options().Dial(ctx, network, address)
		}
		b := open(t, o)
		for range 3 {
			var round sync.WaitGroup
			for range 64 {
				round.Go(func() {
					if _, err := b.Get(t.Context(), "a", 2, 4); err != nil {
						t.Error(err)
					}
				})
			}
			round.Wait()
			time.Sleep(time.Second)
		}
		if dials.Load() != 64 {
			t.Errorf("%d connections", dials.Load())
		}
	})
}

func TestASlowBucketIsReadable(t *testing.T) {
	for _, delay := range []time.Duration{4500 * time.Millisecond, 11 * time.Second} {
		bubble.Test(t, func(t *testing.T) {
			const gets = 30
			s := s3test.Serve(t, nil)
			s.Write("varve/a", []byte("0123456789"))
			s.Set(s3test.Faults{Delay: delay})
			b := open(t, s.Options())
			for range gets {
				if got, err := b.Get(t.Context(), "a", 3, 4); string(got) != "3456" {
					t.Fatalf("after %s: %q, %v", delay, got, err)
				}
			}
			if s.Count("GET") != gets+1 {
				t.Errorf("after %s: %d requests, but only the first one should be repeated", delay, s.Count("GET"))
			}
		})
	}
}
