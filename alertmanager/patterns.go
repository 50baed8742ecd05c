package alertmanager

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"

	"github.com/varve-db/varve/internal/regexlimit"
)

// The library compiles the regular expressions of a request without a limit. It reports all other mistakes.

// checkFilterPatterns bounds the parameters of a list.
func checkFilterPatterns(parameters url.Values) error {
	var budget regexlimit.Budget
	for name, values := range parameters {
		for _, pattern := range values {
			if name != "receiver" { // The other parameters with patterns are matchers, such as job=~"a.*".
				_, pattern, _ = strings.Cut(pattern, "~")
				if unquoted, err := strconv.Unquote(strings.TrimSpace(pattern)); err == nil {
					pattern = unquoted
				}
			}
			if err := budget.AddPattern(pattern); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkSilencePatterns bounds the matchers of a silence.
func checkSilencePatterns(body []byte) error {
	var silence struct {
		Matchers []struct {
			Value   string
			IsRegex bool
		}
	}
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&silence) // Another body has no matchers.
	var budget regexlimit.Budget
	for _, m := range silence.Matchers {
		if !m.IsRegex {
			continue
		}
		if err := budget.AddPattern(m.Value); err != nil {
			return err
		}
	}
	return nil
}
