package keys

import (
	"bufio"
	"strings"
	"testing"
)

// FuzzLines demands that whatever stands in one line, the next one is read.
func FuzzLines(f *testing.F) {
	f.Add(`{"key":"k","value":[1,null],"ttl":"1s"}`)
	f.Add(`{"key64":"AA==","size":3}`)
	f.Add(`{"part64":""}`)
	f.Add(`{"key":"k","hash":{"a":null},"hash64":{"/w==":""},"ttl":"1s"}`)
	f.Add(`{"key":"k","zset":{"a":"-inf","b":1e999},"set":[null]}`)
	f.Fuzz(func(t *testing.T, text string) {
		lines := &lineReader{text: bufio.NewReaderSize(strings.NewReader(text+"\n"+`{"key":"last","value":"v"}`), 16)}
		var last *line
		for l, err := lines.next(); err == nil; l, err = lines.next() {
			last = l
			if commands, err := l.replacement(); err == nil && len(commands[1]) < 3 {
				t.Errorf("%v only deletes", commands)
			}
		}
		if last.fault != nil || last.Name() != "last" || last.number != strings.Count(text, "\n")+2 {
			t.Errorf("the last line is %+v", last)
		}
	})
}

func TestAnExpiryNeedsItsZone(t *testing.T) {
	for text, valid := range map[string]bool{"1970-01-01 00:00:01.5Z": true, "1970-01-01T01:00:01.5+0100": true, "1970-01-01 00:00:01.5": false} {
		l := line{Row: Row{Expires: text}}
		if at, err := l.expiry(); (err == nil) != valid || valid && at.UnixMilli() != 1500 {
			t.Errorf("%s: got %v (%v)", text, at, err)
		}
	}
}
