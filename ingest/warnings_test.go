package ingest

import (
	"strings"
	"testing"
)

func TestLineProtocolSaysWhatItHasChanged(t *testing.T) {
	d := open(t, true, Options{})
	for _, c := range []struct{ query, line, want string }{
		{"", "m v=9007199254740993i", "integers"},
		{"", "m v=-9007199254740993i", "integers"},
		{"", "m v=9223372036854775807i", "integers"},
		{"", "m v=18446744073709551615u", "integers"},
		{"", "m v=9007199254740994i,w=0i,x=-9223372036854775808i,y=-1i 1700000000001000000", ""},
		{"", "m v=1 1700000000000000001", ""},
		{"precision=us", "m v=1 1700000000000001", ""},
		{"precision=s", "m v=1 1700000001", ""},
		{"db=a", "m,db=b v=1", "tag db"},
		{"db=a&rp=autogen", "m,db=a v=1", ""},
		{"db=a&rp=year", "m v=1", ""},
		{"db=a&rp=year", "m,rp=own v=1", "retention policy"},
	} {
		resp := d.ask(t, "POST", "/write?"+c.query, []byte(c.line))
		got := string(resp.Header.Peek("Varve-Warning"))
		if resp.StatusCode() != 204 || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %v", c, resp)
		}
	}
}
