package scrape

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	yamlv2 "go.yaml.in/yaml/v2"
)

// notAHost ends Prometheus's error for an address with a slash.
const notAHost = " is not a valid hostname"

// adviseAddress adds the remedy to the text of such an error.
func adviseAddress(text string) string {
	if !strings.HasSuffix(text, notAHost) {
		return text
	}
	return text + ": write host:port; scheme and metrics_path hold the rest of a URL"
}

// explainAddress adds the job and the remedy to such an error of a document.
func explainAddress(document []byte, err error) error {
	if err == nil || !strings.HasSuffix(err.Error(), notAHost) {
		return err
	}
	var file struct {
		Jobs []struct {
			Name    string                       `yaml:"job_name"`
			Groups  []struct{ Targets []string } `yaml:"static_configs"`
			Relabel []any                        `yaml:"relabel_configs"` // with them the address is judged later
		} `yaml:"scrape_configs"`
	}
	_ = yamlv2.Unmarshal(document, &file) // at worst the job stays unnamed
	owner := ""
	for _, job := range slices.Backward(file.Jobs) {
		for _, g := range job.Groups {
			if len(job.Relabel) == 0 && slices.ContainsFunc(g.Targets, func(t string) bool { return strconv.Quote(t)+notAHost == err.Error() }) {
				owner = fmt.Sprintf("job %q: ", job.Name)
			}
		}
	}
	return fmt.Errorf("%s%s", owner, adviseAddress(err.Error()))
}

// checkURL refuses the URL of a target that no request can reach.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return fmt.Errorf("%w: write host:port", err)
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("the scheme is %q: use http or https", u.Scheme)
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return fmt.Errorf("the port is %s: use 1 to 65535", u.Port())
	}
	return nil
}
