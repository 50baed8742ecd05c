package api

import "testing"

func TestOwnTag(t *testing.T) {
	for sent, want := range map[string]string{
		`"7"`: `"7"`, ` W/"7"`: `"7"`, `"7-zstd"`: `"7"`, `W/"7-gzip-br"`: `"7"`, `"a-1f-gzip"`: `"a-1f"`,
		`"7-other"`: `"7-other"`, `"gzip"`: `"gzip"`, `*`: `*`, `"`: `"`, ``: ``,
	} {
		if got := OwnTag(sent); got != want {
			t.Errorf("%s: got %s, want %s", sent, got, want)
		}
	}
}
