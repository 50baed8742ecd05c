package delivery

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
)

func TestAReasonQuotesNothing(t *testing.T) {
	for want, err := range map[string]error{
		"HTTP status 404 Not Found": errors.New("unexpected status code 404: Cannot POST /secret"),
		"connection refused":        errors.New(`Post "http://u:secret@127.0.0.1/secret": connect: connection refused`),
		"SMTP status 535":           fmt.Errorf("auth: %w", &textproto.Error{Code: 535, Msg: "secret"}),
		"require_tls":               errors.New(`'require_tls' is true (default) but "secret:25" does not advertise the STARTTLS extension`),
		"STARTTLS failed":           errors.New("send STARTTLS command: secret"),
		"cannot be resolved":        &net.DNSError{Name: "secret.example"},
		"cannot be read":            &fs.PathError{Path: "secret", Err: fs.ErrNotExist},
		"a template failed":         errors.New(`template: :1: function "secret" not defined`),
		"the server's log":          errors.New(`parse "secret": invalid port`),
	} {
		if got := Reason(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

func TestFindingsOfExternalAlertmanagers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var e External
		b := Board{
			Group: lead.Alone, External: func() External { return e }, Unheard: func() bool { return true },
			Alerting: func() map[string][]uint64 { return map[string][]uint64{"blue": {1}} },
		}
		expect := func(want string) {
			t.Helper()
			var got []string
			for _, f := range b.Findings(t.Context()) {
				got = append(got, strings.TrimSpace(fmt.Sprintln(f.Severity, f.Kind, f.Tenant)))
				if f.Severity > health.OK && f.Advice == "" || f.Tenant != "" && strings.Contains(fmt.Sprint(f), ":9093") {
					t.Errorf("%+v lacks advice, or shows an address to a tenant", f)
				}
			}
			if strings.Join(got, "; ") != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		send := func(minutes int, reasons ...string) {
			for range minutes {
				for i, reason := range reasons {
					e.Found[i].Record(reason, 0)
				}
				time.Sleep(time.Minute)
			}
		}
		expect("warning no-alertmanager blue; warning no-alertmanager anonymous")
		b.Deputy = func() map[string][]Receiver { return nil }
		expect("")
		e = External{Configured: true, Waiting: time.Now()}
		expect("warning alertmanager-not-found")
		send(5)
		expect("problem alertmanager-not-found; problem alertmanager-not-found blue")
		e.Found = []Alertmanager{{URL: "http://a:9093"}, {URL: "http://b:9093"}}
		send(9, NoResponse, "")
		expect("warning alertmanager-fails")
		send(4, NoResponse, NoResponse)
		expect("warning alertmanager-fails")
		send(1, NoResponse, NoResponse)
		expect("problem alertmanager-fails; problem alertmanager-fails blue")
		send(10) // No alert fires any more.
		expect("warning alertmanager-fails")
		send(1, NoResponse, NoResponse)
		expect("warning alertmanager-fails")
		send(1, "", "")
		expect("ok alertmanagers")
		if r, _, err := b.Report(7); err != nil || len(r.Alertmanagers) > 0 {
			t.Errorf("a tenant sees %+v: %v", r, err)
		}
	})
}

func TestAFailureAgesAfterTheClockHasSteppedBack(t *testing.T) {
	ahead := time.Now().Add(2 * time.Hour).UTC()
	s := State{Error: "refused", FailingSince: ahead, LastFailure: ahead}
	if s.Record("refused", time.Minute); !s.FailingSince.Equal(s.LastFailure) {
		t.Errorf("it fails since %s", s.FailingSince)
	}
}

func TestTheAdviceQuotesAReceiverForAShell(t *testing.T) {
	var failing State
	failing.Record("connection refused", 0)
	found := judgeReceivers(map[string][]Receiver{"blue": {{Name: "ops $(date)", Integrations: []Integration{{"webhook", failing}}}}})
	if want := "varve status --test-receiver='ops $(date)'"; len(found) != 1 || !strings.Contains(found[0].Advice, want) {
		t.Errorf("want %s in %+v", want, found)
	}
}
