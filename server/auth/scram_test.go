package auth

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xdg-go/scram"
)

// pencil is the verifier of the example in RFC 7677.
const pencil = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

func scramFile(t *testing.T, verifier, scopes string) string {
	hash := hashOf(t, "pencil")
	const text = "basic_auth_users: {user: %s, plain: %s}\nusers:\n  plain: {scopes: [read]}\n  user: {scopes: [%s], scram_sha256: '%s'}\n"
	return fmt.Sprintf(text, hash, hash, scopes, verifier)
}

// prover returns a function that logs in. It derives its keys once.
func prover(t *testing.T, g *Gate, user, password string) func() (*Exchange, error) {
	client, err := scram.SHA256.NewClient(user, password, "")
	if err != nil {
		t.Fatal(err)
	}
	return func() (*Exchange, error) {
		e, conversation := g.BeginSCRAM(here), client.NewConversation()
		for answer := ""; ; {
			message, err := conversation.Step(answer)
			if err != nil || conversation.Done() {
				return e, err
			}
			if answer, _, err = e.Step(message); err != nil {
				return e, err
			}
		}
	}
}

func TestSCRAMAcceptsOnlyTheVerifiersPassword(t *testing.T) {
	g := open(t, newClock(), "web.yml", scramFile(t, pencil, "read"))
	for _, c := range []struct {
		user, password string
		want           error
	}{{"user", "pencil", nil}, {"user", "pen", ErrWrong}, {"plain", "pencil", ErrWrong}, {"stranger", "", ErrWrong}} {
		e, err := prover(t, g, c.user, c.password)()
		who, identityErr := e.Identity()
		if !errors.Is(err, c.want) || !errors.Is(identityErr, c.want) || who.May(Read) != (c.want == nil) || who.May(Write) {
			t.Errorf("%+v: %v, then %+v, %v", c, err, who, identityErr)
		}
	}
}

func TestSCRAMDoesNotTellWhichUsersExist(t *testing.T) {
	g := open(t, newClock(), "web.yml", scramFile(t, pencil, "read"))
	factors := func(name string) string {
		answer, _, err := g.BeginSCRAM(here).Step("n,,n=" + name + ",r=abc")
		if err != nil {
			t.Fatal(err)
		}
		return answer[strings.Index(answer, ",s="):]
	}
	if a, again, b := factors("a"), factors("a"), factors("b"); a != again || a == b {
		t.Errorf("salts of unknown users: %s, %s, %s", a, again, b)
	}
}

func TestOnlyWrongProofsUseUpTries(t *testing.T) {
	c := newClock()
	g := open(t, c, "web.yml", scramFile(t, pencil, "read"))
	good, bad := prover(t, g, "user", "pencil"), prover(t, g, "user", "pen")
	expect := func(times int, try func() (*Exchange, error), want error) {
		t.Helper()
		for range times {
			if _, err := try(); !errors.Is(err, want) {
				t.Fatalf("error %v, want %v", err, want)
			}
		}
	}
	expect(3*triesMax, good, nil)
	expect(triesMax, bad, ErrWrong)
	expect(1, good, ErrBusy)
	c.advance(time.Second)
	expect(2, good, nil)
}

func TestSCRAMLoginFollowsTheFile(t *testing.T) {
	g := open(t, newClock(), "web.yml", scramFile(t, pencil, "read"))
	e, err := prover(t, g, "user", "pencil")()
	rewrite := func(verifier, scopes string) {
		if err := errors.Join(err, os.WriteFile(g.path, []byte(scramFile(t, verifier, scopes)), 0o600), g.Reload()); err != nil {
			t.Fatal(err)
		}
	}
	rewrite(pencil, "write")
	if who, err := e.Identity(); err != nil || who.Scopes != Write {
		t.Errorf("after a change of scopes: %+v, %v", who, err)
	}
	_, verifier, err := HashPassword("I\u00adX") // SASLprep drops the soft hyphen
	rewrite(verifier, "write")
	if _, err := e.Identity(); !errors.Is(err, ErrWrong) {
		t.Errorf("after a change of the verifier: %v", err)
	}
	if _, err := prover(t, g, "user", "IX")(); err != nil {
		t.Errorf("with the new password: %v", err)
	}
}

func TestWrongVerifiersAreRefused(t *testing.T) {
	for _, verifier := range []string{"pencil", strings.Replace(pencil, "4096", "4095", 1), pencil[:len(pencil)-4], strings.Replace(pencil, "W22", "*22", 1)} {
		if _, err := Open(folder(t, "web.yml", scramFile(t, verifier, "read")), Options{}); err == nil || !strings.Contains(err.Error(), "scram_sha256") {
			t.Errorf("%s: error %v", verifier, err)
		}
	}
}
