package scrape

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// fails returns a check that the only failure has a cause and a text; none for "".
func (r *rig) fails(cause Cause, text string) func() error {
	return func() error {
		got := r.scraper.Failures()
		if cause == "" && len(got) == 0 || len(got) == 1 && got[0].Job == "j" && got[0].Cause == cause && strings.Contains(got[0].Text, text) {
			return nil
		}
		return fmt.Errorf("failures %v, want %q", got, text)
	}
}

func someCertificate() string {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}

func TestAJobThatCannotBeBuiltIsShownAndTriedAgain(t *testing.T) {
	p := serve(t, "a 1\n")
	r := start(t, job("  tls_config: {ca_file: ca.pem}\n", p.address()), nil)
	eventually(t, r.fails(CauseJob, "ca.pem"))
	if pools := r.scraper.Pools(); !slices.Equal(pools, []string{"j"}) {
		t.Errorf("pools %q", pools)
	}
	write(t, r.file("ca.pem"), someCertificate())
	eventually(t, func() error { return errors.Join(r.is("up", 1)(), r.fails("", "")()) })

	other := fmt.Sprintf("- {job_name: other, scrape_interval: 100ms, static_configs: [{targets: [%q]}]}\n", p.address())
	err := r.scraper.Apply(t.Context(), r.parse(job("  tls_config: {ca_file: moved.pem}\n", p.address())+other))
	if !strings.Contains(fmt.Sprint(err), "moved.pem") {
		t.Errorf("the reload says %v", err)
	}
	eventually(t, func() error {
		return errors.Join(r.is(`up{job="other"}`, 1)(), r.fails(CauseJob, "earlier settings")())
	})
	r.apply(job("", p.address()))
	if err := r.fails("", "")(); err != nil {
		t.Error(err)
	}
}

func TestInvalidTargetsAndTargetFilesAreShown(t *testing.T) {
	p := serve(t, "a 1\n")
	r := start(t, "", nil)
	write(t, r.file("t.json"), `[{"targats": ["a:1"]}]`)
	r.apply("scrape_configs: [{job_name: j, scrape_interval: 100ms, file_sd_configs: [{files: [t.json]}]}]")
	eventually(t, r.fails(CauseFile, `unknown field "targats"`))
	write(t, r.file("t.json"), fmt.Sprintf(`[{"targets": [%q]}]`, p.URL))
	eventually(t, r.fails(CauseTarget, "is not a valid hostname: write host:port"))
	write(t, r.file("t.json"), fmt.Sprintf("\ufeff[{\"targets\": [%q]}]", p.address()))
	eventually(t, func() error { return errors.Join(r.is("up", 1)(), r.fails("", "")()) })
}

func TestDiscoveriesThatFailAreShown(t *testing.T) {
	list := serve(t, fmt.Sprintf(`[{"targets": [%q]}]`, serve(t, "a 1\n").address()))
	list.kind = "application/json"
	with := func(more string) string {
		return fmt.Sprintf("scrape_configs: [{job_name: j, scrape_interval: 100ms, http_sd_configs: [{url: %q, refresh_interval: 50ms, %s}]}]", list.URL, more)
	}
	r := start(t, with("tls_config: {ca_file: nope.pem}"), nil)
	eventually(t, func() error {
		return errors.Join(r.fails(CauseDiscovery, "http_sd_configs cannot be built")(), r.fails(CauseDiscovery, "nope.pem")())
	})
	r.apply(with("authorization: {credentials_file: token}"))
	eventually(t, r.fails(CauseDiscovery, "cannot refresh"))
	write(t, r.file("token"), "t")
	eventually(t, func() error { return errors.Join(r.is("up", 1)(), r.fails("", "")()) })
	if n := len(r.scraper.discoveryErrors.failed); n != 0 {
		t.Errorf("%d errors are remembered", n)
	}
}

func TestJobsStillShareADiscovery(t *testing.T) {
	c, err := Parse([]byte("scrape_configs: [{job_name: a, dns_sd_configs: [{names: [x]}]}, {job_name: b, dns_sd_configs: [{names: [x]}]}]"), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if found, err := c.discoveries(&discoveryErrors{}); err != nil || len(found["a"]) != 1 || !reflect.DeepEqual(found["a"], found["b"]) {
		t.Errorf("%v, %v", found, err)
	}
}

func TestAURLAsATargetNamesItsJob(t *testing.T) {
	_, err := Parse([]byte("scrape_configs: [{job_name: good}, {job_name: bad, static_configs: [{targets: ['http://a:1']}]}]"), "", nil)
	if want := `job "bad": "http://a:1" is not a valid hostname: write host:port`; !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("%v, want %s", err, want)
	}
}
