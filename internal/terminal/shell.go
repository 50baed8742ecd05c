package terminal

import (
	"fmt"
	"strings"
)

// plainInShell are the characters that no shell interprets within a word.
const plainInShell = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:,=+@%"

// ShellWord returns a text as one word of a command that a person may paste into a shell. It quotes only where that is needed.
func ShellWord(s string) string {
	if s != "" && s[0] != '=' && strings.Trim(s, plainInShell) == "" { // zsh expands a leading =.
		return s
	}
	if Text(s) == s {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	// A terminal does not show this text as it is. In $'...' the shell gets it back from escapes.
	var word strings.Builder
	for _, c := range []byte(s) {
		if c == ' ' || strings.IndexByte(plainInShell, c) >= 0 {
			word.WriteByte(c)
		} else {
			fmt.Fprintf(&word, `\%03o`, c)
		}
	}
	return "$'" + word.String() + "'"
}
