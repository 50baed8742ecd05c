package reply

import (
	"strings"
	"testing"
)

func TestBothProtocols(t *testing.T) {
	for resp3, want := range map[bool]string{
		false: "-ERR a b|*4|$-1|*-1|$19|0.10000000000000001|:1|*0|*12|$2|hi|$1|7|",
		true:  "-ERR a b|%2|_|_|,0.10000000000000001|#t|~0|>12|=6|txt:hi|(7|",
	} {
		w := Writer{RESP3: resp3}
		w.Error("ERR a\nb")
		start := len(w.Buf)
		w.Null()
		w.NullArray()
		w.Double(0.1)
		w.Bool(true)
		w.Wrap(start, (*Writer).Map, 2)
		w.Set(0)
		w.Push(12)
		w.Verbatim("txt", "hi")
		w.BigNumber("7")
		if got := strings.ReplaceAll(string(w.Buf), "\r\n", "|"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
