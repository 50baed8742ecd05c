package config

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// Web is what the listener offers besides the data.
type Web struct {
	RoutePrefix     string
	ExternalURL     string
	CORSOrigin      string // a regular expression, Anchored
	EnableAdminAPI  bool
	EnablePprof     bool
	EnableLifecycle bool
	ProtectedMode   bool
	ConfigFile      string // users, tokens and TLS
}

func (w *Web) settings() []Setting {
	return []Setting{
		{Name: "web.config.file", Default: "", Help: "YAML file with TLS, users and tokens, in the format of Prometheus's web configuration. It is read again when it changes, and at a reload.",
			value: textValue{&w.ConfigFile}},
		{Name: "web.protected-mode", Default: "true", Help: "While the web configuration requires no credentials, let other machines only read metrics, send samples and use the Alertmanager's API.",
			value: boolValue{&w.ProtectedMode}},
		{Name: "web.route-prefix", Default: "", Help: "Path under which everything is served as well, for reverse proxies. The root and /prometheus always work.",
			value: textValue{&w.RoutePrefix}},
		{Name: "web.external-url", Default: "", Help: "URL at which browsers reach this node, for the links in alerts and notifications. Empty: made of http.listen, or the machine's name, and web.route-prefix.",
			value: textValue{&w.ExternalURL}},
		{Name: "web.cors-origin", Default: "", Help: "Regular expression of the origins whose pages may read the query API; it is anchored. Empty: no other site may.",
			value: textValue{&w.CORSOrigin}},
		{Name: "web.enable-admin-api", Default: "false", Help: "Allow snapshots, flushes, deleting series, cancelling queries, removing nodes and applying cluster settings.",
			value: boolValue{&w.EnableAdminAPI}},
		{Name: "web.enable-pprof", Default: "false", Help: "Serve profiles under /debug/pprof.",
			value: boolValue{&w.EnablePprof}},
		{Name: "web.enable-lifecycle", Default: "false", Help: "Let POST /-/reload read the configuration again and POST /-/quit stop the node.",
			value: boolValue{&w.EnableLifecycle}},
	}
}

func (w *Web) validate(*Config) error {
	_, err := regexp.Compile(Anchored(w.CORSOrigin))
	return errors.Join(
		checkExternalURL(w.ExternalURL),
		check(err == nil, "web.cors-origin is not a regular expression: %v", err),
		check(w.RoutePrefix == cleanPrefix(w.RoutePrefix), "web.route-prefix is %q: write it as /path, without a slash at the end", w.RoutePrefix),
	)
}

func checkExternalURL(text string) error {
	u, err := url.Parse(text)
	valid := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil && u.RawQuery == "" && u.Fragment == ""
	return check(valid || text == "", "web.external-url is %q: write it as https://host/path, without user or query", text)
}

// Anchored makes a regular expression match whole strings, as Prometheus does.
func Anchored(expression string) string { return "^(?:" + expression + ")$" }

func cleanPrefix(p string) string {
	p = strings.Trim(p, "/")
	if p == "" {
		return ""
	}
	return "/" + p
}
