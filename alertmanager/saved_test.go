package alertmanager

import (
	"io"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestBodiesMayHaveAByteOrderMark(t *testing.T) {
	for _, body := range []string{"[]", "\xef\xbb\xbf[]", "\xff\xfe[\x00]\x00"} {
		var from fasthttp.RequestCtx
		from.Request.SetBodyString(body)
		request, err := convertRequest(t.Context(), &from)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(request.Body); err != nil || string(got) != "[]" {
			t.Errorf("%q becomes %q, %v", body, got, err)
		}
	}
}
