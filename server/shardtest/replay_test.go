package shardtest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestReplayOfRulesEqualsOneNodes(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		f.share(false)
		start := time.Now().Truncate(time.Minute).Add(-time.Hour)
		var lines strings.Builder
		for pod := range 12 {
			for minute := range 30 {
				fmt.Fprintf(&lines, "queue{pod=\"%d\"} %d %d\n", pod, (minute+pod)%10, start.Add(time.Duration(minute)*time.Minute).UnixMilli())
			}
		}
		f.write(1, lines.String())
		path := "/api/v1/rules/replay?" + url.Values{
			"group": {"{name: g, rules: [{record: top, expr: max(queue)}, {alert: A, expr: queue > scalar(top) / 2, for: 2m}]}"},
			"start": {fmt.Sprint(start.Unix())}, "end": {fmt.Sprint(start.Unix() + 1800)},
		}.Encode()
		f.same(1, path)
		if got := f.same(2, path); strings.Count(got, `"firing"`) != 12 {
			f.t.Error(got)
		}
	})
}
