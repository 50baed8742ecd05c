package terminal

import (
	"os/exec"
	"testing"
)

func TestAShellReadsAWordBack(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("there is no bash")
	}
	for _, text := range []string{
		"", "team-a", "ops $(echo x)", "`echo x`", `it's "a" \n`, "a*", "~", "#a", "a;b", "{a,b}", "ü", "a\n'b'\x1b[31m1\u202e\xff",
	} {
		word := ShellWord(text)
		got, err := exec.Command("bash", "-c", "printf '<%s>' "+word).Output()
		if err != nil || string(got) != "<"+text+">" || Text(word) != word {
			t.Errorf("%q is written as %s, and read as %q: %v", text, word, got, err)
		}
	}
	if got := ShellWord("a=/b-1.c"); got != "a=/b-1.c" {
		t.Errorf("a plain word is written as %s", got)
	}
}
