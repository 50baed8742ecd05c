package scrape

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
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
	eventually(t, r.fails(CauseTarget, "is not a valid hostname"))
	write(t, r.file("t.json"), fmt.Sprintf("\ufeff[{\"targets\": [%q]}]", p.address()))
	eventually(t, func() error { return errors.Join(r.is("up", 1)(), r.fails("", "")()) })
}
