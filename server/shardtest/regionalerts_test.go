package shardtest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Both regions read one rule file, so their rounds have the same times.
func TestAnAlertIsLeftOnlyToAPeerThatHasIt(t *testing.T) {
	common := rulesOf(t, "eu", `{name: a, rules: [{alert: Shop, expr: 'shop:errors > 0'}, {alert: Raw, expr: shop_errors > 0},
		{alert: Dropped, expr: shop_errors > 0}]}`)
	recording := filepath.Join(t.TempDir(), "recording.yml")
	if err := os.WriteFile(recording, []byte(`groups: [{name: r, rules: [{record: 'shop:errors', expr: 'sum by (region) (shop_errors)'}]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	a := atlas{sites: []site{{name: "eu", layout: common}, {name: "us", layout: common}}}
	a.sites[0].file = strings.Replace(common.file, "rule_files: [", fmt.Sprintf("rule_files: [%q, ", recording), 1)
	a.sites[1].file = strings.NewReplacer("prefix: /eu", "prefix: /us",
		"alerting: {", "alerting: {alert_relabel_configs: [{source_labels: [alertname], regex: Dropped, action: drop}], ").Replace(common.file)
	withRegions(t, a, func(w *globe) {
		us := w.region("us")
		var p pager
		defer p.serve(us).Close()
		time.Sleep(20 * time.Second)
		us.demand(1, http.MethodPost, "/api/v1/import/prometheus", `shop_errors{region="us"} 1`)
		for range 2 {
			time.Sleep(4 * time.Second)
			p.expect(w.t, "eu: Shop us", "eu: Dropped us", "us: Raw us")
		}
	})
}

func TestARegionPagesForAPeerWhoseReceiverFails(t *testing.T) {
	const groups = `{name: a, rules: [{alert: A, expr: vector(1), labels: {region: us}}]}`
	path := filepath.Join(t.TempDir(), "alertmanager.yml")
	const receivers = `{route: {receiver: r, group_wait: 40s}, receivers: [{name: r, webhook_configs: [{url: 'http://127.0.0.240:81'}]}]}`
	if err := os.WriteFile(path, []byte(receivers), 0o600); err != nil {
		t.Fatal(err)
	}
	embedded := rulesOf(t, "us", groups)
	embedded.file, _, _ = strings.Cut(embedded.file, "alerting:")
	embedded.flags = append(embedded.flags, "--alertmanager.config.file="+path)
	withRegions(t, atlas{sites: []site{{name: "eu", layout: rulesOf(t, "eu", groups)}, {name: "us", layout: embedded}}}, func(w *globe) {
		var p pager
		defer p.serve(w.region("eu")).Close()
		time.Sleep(20 * time.Second)
		p.expect(w.t)
		time.Sleep(time.Minute)
		p.expect(w.t, "eu: A us")
	})
}
