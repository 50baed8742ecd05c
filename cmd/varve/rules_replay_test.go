package main

import (
	"fmt"
	"testing"
	"time"
)

func TestReplayReadsOnlyItsTenant(t *testing.T) {
	url, at := "--url="+serveVarve(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	input := fmt.Sprintf(`{"metric":{"__name__":"load","host":"a"},"values":[9,1],"timestamps":[%d,%d]}`+"\n",
		at.UnixMilli(), at.Add(4*time.Minute).UnixMilli())
	if _, err := importInto(t, input, url, "--tenant=shop", "jsonl", "-"); err != nil {
		t.Fatal(err)
	}
	file := ruleFile(t, "groups: [{name: g, rules: [{record: double, expr: load * 2}, {alert: High, expr: double > 10, for: 1m}]}]")
	wantRules(t, 0, at.Add(time.Minute).UTC().Format(time.RFC3339)+"  for 3m\n", "replay", url, "--tenant=shop", "--start=-30d", file)
	wantRules(t, 0, `"onlyReplayed"`, "replay", url, "--tenant=shop", "--start=-2h", "--json", "--alert=High", file)
	wantRules(t, 0, "never fires", "replay", url, "--start=-2h", file)
	wantRules(t, 0, "never fires", "replay", url, "--tenant=other", "--start=-2h", file)
	wantRules(t, 1, `no alerting rule has the name "Low"`, "replay", url, "--start=-2h", "--alert=Low", file)
	wantRules(t, 1, "uses end()", "replay", url, "--start=-2h", ruleFile(t, "groups: [{name: g, rules: [{alert: A, expr: up @ end()}]}]"))
	wantRules(t, 2, "needs --start", "replay", url, file)
}
