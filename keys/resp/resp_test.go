package resp

import (
	"fmt"
	"testing"
)

// parse feeds input in pieces of that size, and lists the requests and the error.
func parse(input []byte, piece int) (listed string) {
	var p Parser
	for start, end := 0, 0; ; {
		switch n, err := p.Next(input[start:end]); {
		case err != nil:
			return listed + err.Error()
		case n > 0:
			listed, start = listed+fmt.Sprintf("%q", p.Args), start+n
		case end == len(input):
			return listed
		default:
			end = min(end+piece, len(input))
		}
	}
}

var requests = map[string]string{
	"*2\r\n$3\r\nGET\r\n$0\r\n\r\n*1\r\n$2\r\n\r\n\r\n": `["GET" ""]["\r\n"]`,
	"*0\r\n*-1\r\n\r\n*1\r\n$1\r\na":                    `[][][]`,
	"SET\tk  \"a\\x41\\n\" 'b\\'' \r\nPING\n":           `["SET" "k" "aA\n" "b'"]["PING"]`,
	"GET \"k\"x\n":              "Protocol error: unbalanced quotes in request",
	"*1\r\n:1\r\n":              "Protocol error: expected '$', got ':'",
	"*1\r\n$-1\r\n":             "Protocol error: invalid bulk length",
	"*1\r\n$01\r\n":             "Protocol error: invalid bulk length",
	"*18446744073709551617\r\n": "Protocol error: invalid multibulk length",
}

func TestRequests(t *testing.T) {
	for input, want := range requests {
		if got := parse([]byte(input), len(input)); got != want {
			t.Errorf("%q: got %s, want %s", input, got, want)
		}
	}
}

func FuzzRequests(f *testing.F) {
	for input := range requests {
		f.Add([]byte(input))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		if whole, bytewise := parse(input, len(input)), parse(input, 1); whole != bytewise {
			t.Errorf("at once %s, byte by byte %s", whole, bytewise)
		}
		if got := parse(AppendRequest(nil, input, input), 3); got != fmt.Sprintf("[%q %[1]q]", input) {
			t.Errorf("round trip: %s", got)
		}
	})
}

const nestedReply = "%1\r\n+k\r\n*4\r\n$-1\r\n$2\r\n\r\n\r\n~0\r\n,1.5\r\n"

func TestFormat(t *testing.T) {
	if got := Format([]byte(nestedReply)); got != `%[+k *[$nil "\r\n" ~[] ,1.5]]` {
		t.Error(got)
	}
}

func FuzzReplies(f *testing.F) {
	f.Add([]byte(nestedReply + ":1\r\n"))
	f.Fuzz(func(t *testing.T, input []byte) {
		if n := Length(input); n > 0 && (Length(input[:n]) != n || Length(input[:n-1]) != 0 || Format(input[:n]) != Format(input)) {
			t.Errorf("the reply does not end at %d", n)
		}
	})
}
