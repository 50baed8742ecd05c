package config

import (
	"net/url"
	"strings"
)

const traceIDPlaceholder = "{trace_id}"

// Pages holds the settings of the web application.
type Pages struct {
	TraceURL string // contains traceIDPlaceholder, or is empty
}

func (p *Pages) settings() []Setting {
	return []Setting{
		{Name: "web.trace-url", Default: "", Live: true, Help: "Address of a trace in your tracing UI, with {trace_id} in place of its id. The web UI links trace ids to it; every reader sees it.",
			value: textValue{&p.TraceURL}},
	}
}

func (p *Pages) validate(*Config) error {
	if p.TraceURL == "" {
		return nil
	}
	// Parse refuses the placeholder in the host, where a sender would choose the site.
	u, err := url.Parse(p.TraceURL)
	valid := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil
	return check(valid && strings.Contains(p.TraceURL, traceIDPlaceholder),
		"web.trace-url must be an http or https address without credentials and with %[1]s after the host, such as http://localhost:16686/trace/%[1]s", traceIDPlaceholder)
}
