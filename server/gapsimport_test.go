package server

import "testing"

// The command varve import sends reads once for each label that a recording rule selects by.
func TestAnImportMayNameSeveralLabelsThatRulesRead(t *testing.T) {
	n := openNode(t, nil, nil).serve().awaitReady()
	const report = "/api/v1/gaps/import?id=a-1&state=running&min=0&max=1000"
	n.do("POST", report+"&reads=__name__&reads=job", "").want(t, "two labels", 200, "")
	n.do("POST", report+"&max=2000", "").want(t, "two ends", 400, "given twice")
}
