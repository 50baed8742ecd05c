package shardtest

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/query/changes"
)

// TestChangesEqualOneNodes also checks that each finding's query gives its points and figures.
func TestChangesEqualOneNodes(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		f.share(false)
		end := time.Now().Truncate(time.Minute)
		var lines strings.Builder
		for pod := range 12 {
			failed := 0
			for minute := range 70 {
				at, load := end.Add(time.Duration(minute-69)*time.Minute).UnixMilli(), 1
				if pod == 5 && minute >= 58 {
					load = 9
				}
				failed += load * 60
				fmt.Fprintf(&lines, "failed_total{job=\"shop\",pod=\"%d\"} %d %d\n", pod, failed, at)
				fmt.Fprintf(&lines, "served_total{job=\"shop\",pod=\"%d\"} %d %d\n", pod, minute*6000, at)
				fmt.Fprintf(&lines, "queue{job=\"broker\",pod=\"%d\"} %d %d\n", pod, load*(20+(minute*minute+pod)%3), at)
			}
		}
		f.write(1, lines.String())
		path := "/api/v1/query_changes?" + url.Values{
			"query": {`sum(rate(failed_total[3m])) / sum(rate(served_total[3m])) > 0.01`},
			"start": {fmt.Sprint(end.Unix() - 720)}, "end": {fmt.Sprint(end.Unix())},
		}.Encode()
		f.same(1, path)
		var got struct{ Data changes.Report }
		f.must(json.Unmarshal([]byte(f.same(2, path)), &got))
		r := got.Data
		if len(r.Labels) != 1 || r.Labels[0].Labels["pod"] != "5" || len(r.Metrics) != 1 || r.Metrics[0].Metric != "queue" {
			f.t.Fatalf("the report: %+v", r)
		}
		for _, finding := range slices.Concat(r.Labels, r.Metrics, []*changes.Finding{r.Expression}) {
			checkFinding(f, r, finding)
		}
		for _, bad := range []string{"&baseline=1s", "&limit=101", "&jobs=some", "&match[]=a&match[]=b"} {
			if got := f.get(2, path+bad); got.code != http.StatusBadRequest {
				f.t.Errorf("%s: %s", bad, got)
			}
		}
		f.contains("a misspelt parameter", f.get(2, path+"&stepp=1").header.Get("Varve-Warning"), "stepp")
		form := f.ask(2, http.MethodPost, path, "stepp=1", "Content-Type", "application/x-www-form-urlencoded")
		f.contains("the same in a form", form.header.Get("Varve-Warning"), "stepp")
	})
}

func checkFinding(f *fleet, r changes.Report, finding *changes.Finding) {
	var got struct {
		Data struct{ Result []struct{ Values [][2]any } }
	}
	path := ranged(finding.Query, time.Unix(r.BaselineStart, 0), time.Unix(r.End, 0), time.Duration(r.Step)*time.Second)
	f.must(json.Unmarshal([]byte(f.get(2, path).body), &got))
	var points []changes.Value
	sums, counts := map[bool]float64{}, map[bool]float64{}
	for _, p := range got.Data.Result[0].Values {
		v, err := strconv.ParseFloat(p[1].(string), 64)
		f.must(err)
		points = append(points, changes.Value(v))
		during := p[0].(float64) > float64(r.Start)
		sums[during] += v
		counts[during]++
	}
	off := math.Abs(sums[false]/counts[false]-float64(finding.Before)) + math.Abs(sums[true]/counts[true]-float64(finding.During))
	if !slices.Equal(points, finding.Points) || !(off < 1e-9) {
		f.t.Errorf("%s gives %v, and the finding is %+v", finding.Query, points, finding)
	}
}
