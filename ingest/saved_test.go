package ingest

import (
	"bytes"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// savedText is one body of text as other programs save and send it.
func savedText(t *testing.T, text string) map[string][]byte {
	t.Helper()
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(strings.ReplaceAll(text, "\n", "\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	return map[string][]byte{
		"clean":               []byte(text),
		"byte-order mark":     []byte("\xef\xbb\xbf" + text),
		"UTF-16, PowerShell":  wide,
		"gzip without header": packed(t, []byte(text))["gzip"],
		"zstd without header": packed(t, []byte(text))["zstd"],
		"CR LF":               []byte(strings.ReplaceAll(text, "\n", "\r\n")),
		"CR CR LF":            []byte(strings.ReplaceAll(text, "\n", "\r\r\n")),
		"CR":                  []byte(strings.ReplaceAll(text, "\n", "\r")),
	}
}

func TestDoorsTakeTextHoweverItWasSaved(t *testing.T) {
	bothWays(t, Options{Now: clockAt(1700000005000)}, func(t *testing.T, d *fixture) {
		for _, c := range []struct{ uri, contentType, text, want string }{
			{"/write", "", "# a comment\nm,room=a f=21 1700000000000000000\nm,room=b f=22 1700000000000000000\n",
				"{__name__=\"m_f\", room=\"a\"} 1700000000000 21\n{__name__=\"m_f\", room=\"b\"} 1700000000000 22\n"},
			{"/api/v1/import/prometheus", "", "# HELP room by room\n# TYPE room gauge\nroom{room=\"a\"} 21\nroom{room=\"b\"} 22\n",
				"{__name__=\"room\", room=\"a\"} 1700000005000 21\n{__name__=\"room\", room=\"b\"} 1700000005000 22\n"},
			{"/api/v1/import/prometheus", "application/openmetrics-text", "# TYPE c counter\nc_total 1 2.5\n# EOF\n", "{__name__=\"c_total\"} 2500 1\n"},
			{"/api/v1/import", "", "{\"metric\":{\"__name__\":\"up\"},\"values\":[1],\"timestamps\":[1]}\n{\"metric\":{\"__name__\":\"up\"},\"values\":[2],\"timestamps\":[2]}\n",
				"{__name__=\"up\"} 1 1\n{__name__=\"up\"} 2 2\n"},
			{"/api/v1/otlp/v1/metrics", jsonType, strings.ReplaceAll(otlpRequest, "\n", " ") + "\n", "{__name__=\"temperature\", job=\"shop\"} 1700000000000 21.5\n"},
		} {
			for how, body := range savedText(t, c.text) {
				resp := d.ask(t, "POST", c.uri, body, "Content-Type", c.contentType)
				if got := d.stored(); resp.StatusCode()/100 != 2 || !strings.Contains(got, c.want) {
					t.Errorf("%s, %s: %v\nstored %s, want %s", c.uri, how, resp, got, c.want)
				}
			}
		}
	})
}

func TestJSONInACodePageIsRefused(t *testing.T) {
	d := open(t, true, Options{})
	body := strings.Replace(otlpRequest, "shop", "B\xfcro", 1)
	resp := d.ask(t, "POST", "/api/v1/otlp/v1/metrics", []byte(body), "Content-Type", jsonType)
	if got := d.stored(); resp.StatusCode() != 400 || !strings.Contains(string(resp.Body()), "not in UTF-8") || got != "" {
		t.Errorf("%v\nstored %s", resp, got)
	}
}

// TestMarksWithinAText has the marks of files that were put one after the other.
func TestMarksWithinAText(t *testing.T) {
	d := open(t, true, Options{})
	resp := d.ask(t, "POST", "/write", []byte("\xef\xbb\xbfm f=1 1000000\n\xef\xbb\xbfm f=2 2000000\n\xef\xbb\xbfm f=\"a\nm f=3 3000000\n"))
	want := "{__name__=\"m_f\"} 1 1\n{__name__=\"m_f\"} 2 2\n{__name__=\"m_f\"} 3 3\n"
	if got := d.stored(); got != want || !strings.Contains(string(resp.Body()), "could not read 1 line: line 3") {
		t.Errorf("%v\nstored %s, want %s", resp, got, want)
	}
}

// TestLimitsHoldForWhatIsRecognized sends compressed bodies that no header announces.
func TestLimitsHoldForWhatIsRecognized(t *testing.T) {
	d := open(t, true, Options{LineBytesMax: 1 << 10, BodyBytesMax: 1 << 20, DecodedBytesMax: 1 << 20, InFlightBytesMax: 2 << 20})
	long := packed(t, []byte("m,t="+strings.Repeat("x", 4<<20)+" f=1\nm f=2 2000000\n"))["gzip"]
	resp := d.ask(t, "POST", "/write", long)
	if got := d.stored(); got != "{__name__=\"m_f\"} 2 2\n" || !strings.Contains(string(resp.Body()), "line 1: it has more than 1024 bytes") {
		t.Errorf("a long line: %v, stored %s", resp, got)
	}
	spaces := packed(t, bytes.Repeat([]byte(" "), 2<<20))["gzip"]
	resp = d.ask(t, "POST", "/api/v1/otlp/v1/metrics", spaces, "Content-Type", jsonType)
	if resp.StatusCode() != 413 || !strings.Contains(string(resp.Body()), "without its compression") {
		t.Errorf("a long document: %v", resp)
	}
	resp = d.ask(t, "POST", "/write", long[:len(long)/2])
	if resp.StatusCode() != 400 || !strings.Contains(string(resp.Body()), "unpack gzip: unexpected EOF") {
		t.Errorf("cut short: %v", resp)
	}
	for _, g := range []*gate{d.handler.received, d.handler.decoded} {
		if used, waiting := g.load(); used != 0 || waiting != 0 {
			t.Errorf("%d bytes in flight, %d waiting", used, waiting)
		}
	}
}
