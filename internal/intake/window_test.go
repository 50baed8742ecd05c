package intake

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/internal/memory"
)

// frameOf returns a frame of zstd with a window of 1<<log bytes and one short block.
func frameOf(log byte, text string) string {
	return "\x28\xb5\x2f\xfd\x00" + string([]byte{(log - 10) << 3, byte(len(text))<<3 | 1, 0, 0}) + text
}

func TestWindowsAreCharged(t *testing.T) {
	b := memory.New(16<<20, memory.Options{})
	account := b.Use("test").Lasting()
	var o Opener
	first, err := o.OpenCharged(strings.NewReader(frameOf(22, "a\n")), account)
	if held := b.Held()[0].Bytes; err != nil || held < 4<<20 {
		t.Fatalf("%d bytes are held: %v", held, err)
	}
	if _, err := o.OpenCharged(strings.NewReader(frameOf(10, "a\n")+frameOf(22, "b\n")), account); !errors.Is(err, memory.ErrBusy) {
		t.Errorf("a later frame beyond half of the memory: %v", err)
	}
	first.Close()
	_, err = o.OpenCharged(strings.NewReader(frameOf(25, "a\n")), account)
	if _, tooLarge := errors.AsType[*memory.TooLargeError](err); !tooLarge {
		t.Errorf("a window beyond the memory: %v", err)
	}
	if held := b.Held()[0].Bytes; held != 0 || o.windowBytes.Load() != 0 {
		t.Errorf("%d and %d bytes are held at the end", held, o.windowBytes.Load())
	}
}

// FuzzFrames checks that the bytes pass unchanged, and that no frame is decoded unannounced.
func FuzzFrames(f *testing.F) {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	f.Add(w.EncodeAll(bytes.Repeat([]byte("a"), 300_000), w.EncodeAll([]byte("some text"), nil)))
	f.Add([]byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x" + frameOf(12, "a")))
	const last = 1 << 19
	decoder, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<20))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, malformed := decoder.DecodeAll(data, nil)
		data = append(data[:len(data):len(data)], frameOf(19, "end")...)
		var window uint64
		z, _ := newZstdStream(&Opener{})
		z.frames.begin = func(w uint64) error { window = w; return nil }
		z.frames.src.Reset(bytes.NewReader(data))
		if got, err := io.ReadAll(&z.frames); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%d of %d bytes: %v", len(got), len(data), err)
		}
		if _, err := decoder.DecodeAll(data, nil); malformed == nil && err == nil && window != last {
			t.Errorf("the last window was %d", window)
		}
	})
}
