package strict

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/valyala/fasthttp"
)

func TestParameters(t *testing.T) {
	rule := Parameters("ttl match[]")
	for query, want := range map[string]string{
		"":                            "<nil>",
		"ttl=1s&&_=17&_x&stale=1m":    "<nil>",
		"match[]=a&match%5B%5D=b&ttl": "<nil>",
		"_id=2":                       `unknown parameter "_id"; the parameters are ttl, match[]`,
		"_id.x=2":                     `unknown parameter "_id.x"; the parameters are ttl, match[]`,
		"TTL=1s":                      `unknown parameter "TTL"; the parameters are ttl, match[]`,
		"=1s":                         `unknown parameter ""; the parameters are ttl, match[]`,
		"ttl=1s&ttl=1h":               "the parameter ttl is given twice",
	} {
		var args fasthttp.Args
		args.Parse(query)
		form, _ := url.ParseQuery(query)
		if inURL, inForm := fmt.Sprint(rule.CheckQuery(&args)), fmt.Sprint(rule.CheckForm(form)); inURL != want || inForm != want {
			t.Errorf("%s: %s, and in a form %s; want %s", query, inURL, inForm, want)
		}
	}
}

func TestAGoodRequestAllocatesNothing(t *testing.T) {
	var request fasthttp.Request
	request.SetRequestURI("/?ttl=1s&_a_name_that_is_longer_than_a_buffer_on_the_stack=1&stale=1m")
	request.Header.SetMethod(fasthttp.MethodPut)
	request.Header.Set(fasthttp.HeaderIfMatch, `"1"`)
	rule := Parameters("prefix ttl").WithConditions()
	if n := testing.AllocsPerRun(100, func() {
		if rule.CheckQuery(request.URI().QueryArgs()) != nil || rule.CheckHeaders(&request.Header) != nil {
			t.Error("the request is refused")
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestDecode(t *testing.T) {
	type common struct {
		Key string `json:"key"`
	}
	type item struct {
		common
		Count int `json:"count,omitempty"`
	}
	for text, want := range map[string]string{
		`{"items":[{"key":"k"}]} `:  "<nil>",
		`{"items":[{"kye":"k"}]}`:   `unknown field "kye"; the fields are items (with key, count)`,
		`{"items":[{"key":1}]}`:     "key expects a string, and got number",
		`{"items":[{"count":"1"}]}`: "count expects an integer, and got string",
		`{"items":{}}`:              "items expects a list, and got object",
		`[]`:                        "it expects an object, and got array",
		`{}{}`:                      ErrTrailing.Error(),
	} {
		var into struct {
			Items []item `json:"items"`
		}
		if got := fmt.Sprint(Decode([]byte(text), &into)); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func FuzzText(f *testing.F) {
	for _, text := range []string{`"a"`, `"a\n\u00e9"`, `{"a": 1}`, `17`, `""`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var got Text
		if !utf8.ValidString(text) || Decode([]byte(text), &got) != nil {
			return
		}
		want := strings.TrimSpace(text)
		if want[0] == '"' && json.Unmarshal([]byte(text), &want) != nil || string(got) != want {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func FuzzNext(f *testing.F) {
	for _, key := range []string{"", "plain", "user/1", "a b+c%2F", "\x00\xff", "~", "~home", "~AAAAAA", Next([]byte("a/b"))} {
		f.Add([]byte(key))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		next := Next(key)
		if url.QueryEscape(next) != next || !bytes.Equal(After([]byte(next)), key) {
			t.Errorf("next is %q, which names %q", next, After([]byte(next)))
		}
		if named := After(key); !bytes.Equal(named, key) && !bytes.HasPrefix(key, []byte(tokenMark)) {
			t.Errorf("the key is taken for %q", named)
		}
	})
}

var repeats = map[string]bool{
	`{"list":[{"a":1,"b":"\":"},{"a":{"k":1,"K":2},"b":"a"}],"a":1}`: false,
	`{"list":[],"list":[]}`:                true,
	`{"list":[{"a":1},{"a":{},"A":null}]}`: true,
	`{"list":[{"a":"\\","\u0061":2}]}`:     true,
}

func TestRepeatedFields(t *testing.T) {
	for text, want := range repeats {
		if err := CheckRepeats([]byte(text)); (err != nil) != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzCheckRepeats(f *testing.F) {
	for text := range repeats {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if err := CheckRepeats([]byte(text)); err != nil && strings.Count(text, ":") < 2 {
			t.Errorf("%s: %v", text, err)
		}
	})
}
