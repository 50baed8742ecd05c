package retain

import (
	"bytes"
	"testing"
)

func TestReportForAPerson(t *testing.T) {
	const report = `{"asOf":"2030-01-02T03:04:05Z","policies":[{"tenant":"a","match":["up"],"resolution":"raw","keep":"1w","partitions":1,"series":2,"samples":3,"bytesEstimated":2048},{"resolution":"any","keep":"forever","partitions":0,"series":0,"samples":0,"bytesEstimated":0}],"size":{"limit":1024,"partitions":2,"bytes":4096}}`
	var out bytes.Buffer
	if err := WriteReport(&out, []byte(report), false); err != nil {
		t.Fatal(err)
	}
	want := `as of 2030-01-02T03:04:05Z

keep     tenant  resolution  match         partitions  series  samples  bytes (estimated)
1w       a       raw         up            1           2       3        2.0 KiB
forever          any         (all others)  0           0       0        0 B

A series counts again in each partition. Samples that are not flushed yet expire too, but are not counted.

above 1.0 KiB: 2 partitions, 4.0 KiB
`
	if out.String() != want {
		t.Errorf("got\n%s", out.String())
	}
}
