package kv

import (
	"bytes"
	"math"
	"strings"
)

// The functions here find the end of a JSON value that is stored as it is written, and check its syntax on the way.
// Each takes the offset at which its part begins, and returns the offset behind it, or notJSON.
// The caller has checked that the text is UTF-8.

const (
	// notJSON is beyond every text, so each function that gets it returns it.
	notJSON = math.MaxInt
	// rawDepthMax bounds the recursion. encoding/json reads deeper values.
	rawDepthMax = 100
)

// byteAt returns 0, which begins no token, beyond the end.
func byteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

func endOfSpace(text []byte, at int) int {
	const spaces uint64 = 1<<' ' | 1<<'\t' | 1<<'\r' | 1<<'\n'
	for at < len(text) && text[at] <= ' ' && spaces>>text[at]&1 != 0 {
		at++
	}
	return at
}

func endOfValue(text []byte, at, depth int) int {
	switch byteAt(text, at) {
	case '"':
		return endOfString(text, at)
	case '{':
		return endOfItems(text, at, depth, '}')
	case '[':
		return endOfItems(text, at, depth, ']')
	case 't':
		return endOfWord(text, at, "true")
	case 'f':
		return endOfWord(text, at, "false")
	case 'n':
		return endOfWord(text, at, "null")
	}
	return endOfNumber(text, at)
}

// endOfItems passes an object or a list.
func endOfItems(text []byte, at, depth int, closing byte) int {
	if depth == rawDepthMax {
		return notJSON
	}
	at = endOfSpace(text, at+1)
	if byteAt(text, at) == closing {
		return at + 1
	}
	for {
		if closing == '}' {
			at = endOfSpace(text, endOfString(text, at))
			if byteAt(text, at) != ':' {
				return notJSON
			}
			at = endOfSpace(text, at+1)
		}
		at = endOfSpace(text, endOfValue(text, at, depth+1))
		switch byteAt(text, at) {
		case ',':
			at = endOfSpace(text, at+1)
		case closing:
			return at + 1
		default:
			return notJSON
		}
	}
}

func endOfString(text []byte, at int) int {
	if byteAt(text, at) != '"' {
		return notJSON
	}
	for at++; at < len(text); at = endOfEscape(text, at) {
		at += literalBytes(text[at:])
		if byteAt(text, at) == '"' {
			return at + 1
		}
	}
	return notJSON
}

func endOfEscape(text []byte, at int) int {
	if _, ok := codeUnit(text[at:]); ok {
		return at + codeUnitBytes
	}
	if byteAt(text, at) == '\\' && strings.IndexByte(escapeLetters, byteAt(text, at+1)) >= 0 {
		return at + len(`\n`)
	}
	return notJSON
}

func endOfWord(text []byte, at int, word string) int {
	if !bytes.HasPrefix(text[at:], []byte(word)) {
		return notJSON
	}
	return at + len(word)
}

func endOfNumber(text []byte, at int) int {
	if byteAt(text, at) == '-' {
		at++
	}
	if byteAt(text, at) == '0' { // No digit may follow it.
		at++
	} else {
		at = endOfDigits(text, at)
	}
	if byteAt(text, at) == '.' {
		at = endOfDigits(text, at+1)
	}
	if letter := byteAt(text, at); letter != 'e' && letter != 'E' {
		return at
	}
	if sign := byteAt(text, at+1); sign == '+' || sign == '-' {
		at++
	}
	return endOfDigits(text, at+1)
}

// endOfDigits needs at least one digit.
func endOfDigits(text []byte, from int) int {
	at := from
	for at < len(text) && text[at]-'0' <= 9 {
		at++
	}
	if at == from {
		return notJSON
	}
	return at
}
