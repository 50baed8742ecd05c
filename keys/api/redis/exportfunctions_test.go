package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/resp/resptest"
	"github.com/varve-db/varve/keys/unit"
)

func loadConstant(c *resptest.Conn, library, function string, result int) {
	code := fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function() return %d end)", library, function, result)
	c.Expect(`"`+library+`"`, "FUNCTION", "LOAD", "REPLACE", code)
}

func (m *tightMove) finish() error {
	m.source.must(m.export.Freeze(m.source.t.Context(), func() error { return nil }))
	return m.send()
}

func TestFunctionsMoveAsTheyAreAtTheFreeze(t *testing.T) {
	m := newTightMove(t, "noeviction", 1)
	source := m.source.client("")
	loadConstant(source, "changed", "f", 1)
	loadConstant(source, "deleted", "g", 1)
	loadConstant(source, "equal", "h", 3)
	loadConstant(m.own, "equal", "h", 3)
	loadConstant(m.own, "own", "i", 4)
	m.source.must(m.send())
	loadConstant(source, "changed", "f", 2)
	source.Expect("+OK", "FUNCTION", "DELETE", "deleted")
	m.source.must(m.finish())
	for function, want := range map[string]string{"f": ":2", "g": "-ERR Function not found", "h": ":3", "i": ":4"} {
		m.own.Expect(want, "FCALL", function, "0")
	}
}

func TestLibrariesThatDifferStopAMove(t *testing.T) {
	m := newTightMove(t, "noeviction", 1)
	m.target.cluster.Further = true
	loadConstant(m.source.client(""), "a", "f", 1)
	loadConstant(m.own, "a", "f", 2)
	if err := m.send(); err == nil || !strings.Contains(err.Error(), "library a differs") {
		t.Errorf("other code: %v", err)
	}
	m.own.Expect(":2", "FCALL", "f", "0")
	m.own.Expect("+OK", "FUNCTION", "FLUSH")
	loadConstant(m.own, "b", "f", 2)
	if err := m.finish(); err == nil || !strings.Contains(err.Error(), "Function f already exists") {
		t.Errorf("a function of another library: %v", err)
	}
	m.own.Expect("+OK", "FUNCTION", "FLUSH")
	loadConstant(m.own, "a", "f", 2)
	m.target.row.Store(&unit.Row{Attempt: 1}) // Without slots it has only what an earlier attempt has left.
	m.source.must(m.finish())
	m.own.Expect(":1", "FCALL", "f", "0")
}

func FuzzDecodeLibraries(f *testing.F) {
	f.Add([]byte("\x01\x01a\x04code"))
	f.Add([]byte("\x00\x01a\x09cut"))
	f.Fuzz(func(t *testing.T, list []byte) {
		_, all, err := decodeLibraries(list)
		size := 1
		for _, library := range all {
			size += 2 + len(library.name) + len(library.source)
		}
		if err == nil && size > len(list) {
			t.Errorf("%d bytes came of %d", size, len(list))
		}
	})
}
