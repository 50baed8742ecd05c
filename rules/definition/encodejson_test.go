package definition

import "testing"

func TestJSONKeepsEveryField(t *testing.T) {
	const sent = `{"catch_up":true,"interval":"30s","labels":{"1":"true","y":"2026-01-01"},"limit":7,"name":"null","query_offset":"0s",` +
		`"rules":[{"expr":"1","record":"r"},{"alert":"A","annotations":{"a":"\n two\nlines\n"},` +
		`"expr":"up # why\n== 0","for":"5m","keep_firing_for":"1h","labels":{"empty":""}}]}`
	group, err := Decode([]byte(sent))
	if err != nil {
		t.Fatal(err)
	}
	got, err := EncodeJSON(group)
	if err != nil || string(got) != sent {
		t.Fatalf("got %s, %v\nwant %s", got, err, sent)
	}
}
