package alertmanager

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAReloadOfTheSameFileKeepsTheGroupInterval(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		p.send(0, "A", day)
		s.expect(15*time.Second, "pager firing A")
		for i := range 3 {
			p.send(0, "A", day, "host", fmt.Sprint(i))
			s.expect(time.Second)
			must(t, p.Apply(parsed(t, siteConfig+"# another comment")))
			s.expect(11 * time.Second)
		}
		s.expect(30*time.Second, "pager firing A", "pager firing A", "pager firing A", "pager firing A")
	})
}

func TestAReloadOfTheSameFileLetsASlowReceiverFinish(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.latency.Store(int64(5 * time.Second))
		// Without Run: it would wait for the lock of a reload, which stops virtual time.
		p := s.start(Options{})
		p.stop()
		p.Service = New(p.disk, parsed(t, siteConfig), Options{HTTP: p.options.HTTP})
		defer p.Close()
		contains(t, p.ask(0, "POST", "alerts", `[{"labels":{"alertname":"A"},"endsAt":"2999-01-01T00:00:00Z"}]`), "200 ")
		s.expect(10500*time.Millisecond, "pager firing A")
		must(t, p.Apply(parsed(t, siteConfig)))
		s.expect(10 * time.Minute)
		must(t, p.Apply(parsed(t, strings.Replace(siteConfig, "receiver: pager", "receiver: chat", 1))))
		s.expect(time.Minute, "chat firing A")
	})
}

func TestAReloadSeesChangesOfTheFilesThatTheConfigurationNames(t *testing.T) {
	folder := t.TempDir()
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600)) }
	load := func() *Config {
		c, err := Parse([]byte(`{templates: ["*.tmpl"], route: {receiver: r}, receivers: [{name: r, webhook_configs: [
			{url: "http://127.0.0.1/", http_config: {authorization: {credentials_file: token}}}]}]}`), folder)
		must(t, err)
		return c
	}
	for _, step := range []struct {
		name, text string
		changes    bool
	}{{"a.tmpl", "one", true}, {"a.tmpl", "one", false}, {"a.tmpl", "two", true}, {"token", "one", true}, {"token", "two", true}, {"other", "x", false}} {
		before := load()
		write(step.name, step.text)
		if changed := load().digest != before.digest; changed != step.changes {
			t.Errorf("%+v: changed is %t", step, changed)
		}
	}
}

// The outage outlasts the alerts and the repeat_interval.
func TestAnAlertThatExpiredInAnOutageIsNotRepeated(t *testing.T) {
	const lease = 4 * time.Minute
	for name, then := range map[string]func(*site, *process){
		"resolved": func(s *site, p *process) {
			p.send(0, "A", 0)
			s.expect(time.Second, "pager resolved A")
			s.expect(time.Hour)
		},
		"renewed": func(s *site, p *process) {
			p.send(0, "A", day)
			s.expect(time.Second, "pager firing A")
			s.expect(time.Hour)
		},
		"forgotten": func(s *site, _ *process) { s.expect(time.Hour, "pager resolved A") },
		"joined by another": func(s *site, p *process) {
			p.send(0, "A", day, "host", "b")
			s.expect(time.Minute, "pager firing A")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(_ *testing.T, s *site) {
				p := s.start(Options{})
				p.send(0, "A", lease)
				s.expect(time.Minute, "pager firing A")
				p.stop()
				s.expect(5 * time.Hour)
				p = s.start(Options{})
				s.expect(20 * time.Second)
				then(s, p)
			})
		})
	}
}
