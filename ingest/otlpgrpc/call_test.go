package otlpgrpc

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"
	"testing/iotest"
)

// FuzzMessage expects the door to get a whole message only of a call that has exactly one.
func FuzzMessage(f *testing.F) {
	for _, seed := range []string{"", "\x00\x00\x00\x00\x02ab", "\x01\x00\x00\x00\x02a", "\x00\x00\x00\x00\x01ab", "\x02\x00\x00\x00\x01a",
		"\x00\xff\xff\xff\xffa", "\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01a"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, call []byte) {
		sound := len(call) >= prefixBytes && call[0] < 2 && int64(binary.BigEndian.Uint32(call[1:])) == int64(len(call)-prefixBytes)
		m, compressed, failure := openMessage(iotest.DataErrReader(iotest.HalfReader(bytes.NewReader(call))))
		if failure != nil {
			if sound {
				t.Fatal(failure.message)
			}
			return
		}
		size := m.left
		body, err := io.ReadAll(m)
		if (err == nil) != sound || (len(body) == size) != sound || !bytes.HasPrefix(call[prefixBytes:], body) || compressed != (call[0] == 1) {
			t.Fatalf("%q, %v", body, err)
		}
	})
}
