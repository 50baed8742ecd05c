package config

import "testing"

func TestTraceURLIsValidated(t *testing.T) {
	for address, valid := range map[string]bool{
		"": true,
		"http://localhost:16686/trace/{trace_id}":                             true,
		`https://localhost/explore?left={"queries":[{"query":"{trace_id}"}]}`: true,
		"https://localhost/#/trace/{trace_id}":                                true,
		"http://localhost/trace/":                                             false,
		"localhost/trace/{trace_id}":                                          false,
		"javascript:{trace_id}":                                               false,
		"http://{trace_id}/":                                                  false,
		"http://user:secret@localhost/{trace_id}":                             false,
	} {
		if err := (&Pages{TraceURL: address}).validate(nil); (err == nil) != valid {
			t.Errorf("%q: error %v, want valid %t", address, err, valid)
		}
	}
}
