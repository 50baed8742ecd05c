package keys

import (
	"bufio"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// readAll returns each key as LINE:key=value, and each fault as !LINE.
func readAll(text string) (all []string) {
	lines := &lineReader{text: bufio.NewReaderSize(strings.NewReader(text), 64)}
	lines.enterArray()
	for l, err := lines.next(); err == nil; l, err = lines.next() {
		if l.fault != nil || l.Value == nil {
			all = append(all, fmt.Sprint("!", l.number))
		} else {
			all = append(all, fmt.Sprintf("%d:%s=%s", l.number, l.Name(), *l.Value))
		}
	}
	return all
}

func TestArrays(t *testing.T) {
	const a, b = `{"key":"a","value":"\\\"],"}`, `{"key":"b","value":[1,{}]}`
	for text, want := range map[string]string{
		"[" + a + "," + b + "]": `1:a=\"], 1:b=[1,{}]`,
		"\n[\n {\n \"key\": \"c\",\n \"value\": 1\n },\n " + b + ",\n]\n": "3:c=1 7:b=[1,{}]",
		" [ ] ":                         "",
		"[{\"kye\":1},\n7,\n" + b + "]": "!1 !2 3:b=[1,{}]",
		"[" + b + ",\n" + b:             "1:b=[1,{}] !2",
		"[" + b + "]\n" + b:             "1:b=[1,{}] 2:b=[1,{}]",
		"[1,2\n" + b:                    "!1 2:b=[1,{}]",
	} {
		if got := strings.Join(readAll(text), " "); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

// FuzzArray demands that a valid array has as many lines as items.
func FuzzArray(f *testing.F) {
	f.Add(`{"key":"k","value":"\\\",]"},[1,[2]],null`)
	f.Add(`"open`)
	f.Fuzz(func(t *testing.T, text string) {
		text = "[{}," + text + "]"
		got := readAll(text)
		var items []json.RawMessage
		if json.Unmarshal([]byte(text), &items) == nil && len(got) != len(items) {
			t.Errorf("%q, want %d items", got, len(items))
		}
	})
}
