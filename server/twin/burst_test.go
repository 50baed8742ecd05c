package twin

import (
	"bytes"
	"fmt"
)

// burst has the other tenant send series with long labels, until Varve blames their metric.
// The early flushes and the blame may change nothing that is compared.
func (w *twins) burst() string {
	const beatsMax, seriesPerBeat, labelBytes = 20, 2000, 1500
	n := w.varve.any()
	for beats := range beatsMax {
		if bytes.Contains(w.varve.call(n, "GET", "/metrics", nil), []byte(`metric="exploding_total"`)) {
			return fmt.Sprint("blamed after ", beats*seriesPerBeat, " series")
		}
		var lines []byte
		for i := range seriesPerBeat {
			lines = fmt.Appendf(lines, "exploding,path=/%d/%0*d total=1\n", beats, labelBytes, i)
		}
		w.varve.request(n, "POST", "/write", lines, "X-Scope-OrgID", otherTenant) // Varve may refuse them.
		w.pass(1)
	}
	w.t.Fatal("Varve blames no metric for the burst")
	return ""
}
