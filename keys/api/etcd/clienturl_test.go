package etcd

import (
	"strings"
	"testing"
)

func TestGuessedURLFollowsTheAddress(t *testing.T) {
	var host string
	s := &Server{options: Options{URL: "https://[::]:2379", Guessed: true}}
	s.options.Reachable = func(listener string) string { return strings.Replace(listener, "[::]", host, 1) }
	for _, host = range []string{"n1", "203.0.113.4"} {
		if got := s.clientURL(t.Context()); got != "https://"+host+":2379" {
			t.Errorf("at %s the URL is %s", host, got)
		}
	}
	s.options.Guessed = false
	if got := s.clientURL(t.Context()); got != s.options.URL {
		t.Errorf("the configured URL has become %s", got)
	}
}
