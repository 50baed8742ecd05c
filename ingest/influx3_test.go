package ingest

import "testing"

func TestPrecisionsOfInflux3(t *testing.T) {
	d := open(t, true, Options{})
	d.ask(t, "POST", "/write?db=x&precision=s", []byte("m f=1 1700000000"))
	want := d.stored()
	for precision, zeros := range map[string]string{
		"": "", "auto": "000", "second": "", "millisecond": "000", "microsecond": "000000", "nanosecond": "000000000", "ms": "000",
	} {
		resp := d.ask(t, "POST", "/api/v3/write_lp?db=x&precision="+precision, []byte("m f=1 1700000000"+zeros))
		if got := d.stored(); resp.StatusCode() != 204 || got != want {
			t.Errorf("%q stored %q, want %q: %v", precision, got, want, resp)
		}
	}
}
