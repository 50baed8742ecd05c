package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestCorrect(t *testing.T) {
	address := serveVarve(t, func(c *config.Config) { c.Web.EnableAdminAPI = true })
	url := "--url=" + address
	at := time.Now().Unix() - 3600
	for range 2 { // A sample that was sent twice is no late arrival.
		if out, err := importInto(t, fmt.Sprintf("old{host=\"a\"} 900 %d000\n", at), "text", "-", url); err != nil {
			t.Fatal(out, err)
		}
	}
	rules := fileWithText(t, "r.yml", "metric_relabel_configs:\n- {action: labelmap, regex: host, replacement: node}\n- {action: labeldrop, regex: host}")
	table := fileWithText(t, "t.csv", fmt.Sprintf("time,node,new\n%d,a,9\n", at))
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--set=a=b"}, exitUsage, "needs either"},
		{[]string{"--match=old", "--set=a"}, exitUsage, "NAME=VALUE"},
		{[]string{"--match=old", "--set=a=b", "--start=-1d"}, exitUsage, "write --start=20"},
		{[]string{"--replace=-"}, exitUsage, "regular file"},
		{[]string{"--match=old", "--set=a=$1"}, exitUsage, `a="$1"`},
		{[]string{"--match=old", "--set=a=b", "--dry-run", "--yes"}, exitOK, "1 sample, 0 histograms"},
		{[]string{"--match=old", "--relabel=" + rules, "--set=__name__=new", "--yes"}, exitOK, "corrected 1 series"},
		{[]string{"--match=old", "--set=__name__=new", "--yes"}, exitOK, "nothing to correct"},
		{[]string{"--replace=" + table, "--kind=csv", "--yes"}, exitOK, "deletes     1 sample"},
	} {
		var out strings.Builder
		p := program{args: append([]string{"correct", url}, c.args...), stdout: &out, stderr: &out}
		if code := p.run(t.Context()); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: exit code %d\n%s", c.args, code, &out)
		}
	}
	want := fmt.Sprintf(`{"metric":{"__name__":"new","node":"a"},"values":[9],"timestamps":[%d000]}`, at)
	if got := answerOf(t, address, "/api/v1/export?match[]=old&match[]=new"); strings.TrimSpace(got) != want {
		t.Errorf("stored is %s", got)
	}
}
