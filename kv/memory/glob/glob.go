// Package glob matches the patterns of KEYS, SCAN and PSUBSCRIBE.
//
// Above: kv/memory and kv/redis. Below: nothing. Concurrency: it has no state.
package glob

// Match reports whether s matches pattern: * is any run of bytes, ? any byte,
// [a-c] and [^a-c] are classes, and a backslash quotes the next byte. Every
// pattern is valid. The time is at most len(pattern) times len(s).
func Match(pattern, s []byte) bool {
	p, i := 0, 0
	// Only the last star is ever extended: it can absorb what an earlier one could.
	afterStar, absorbed := -1, 0
	for i < len(s) {
		if p < len(pattern) {
			if pattern[p] == '*' {
				if p++; p == len(pattern) {
					return true
				}
				afterStar, absorbed = p, i
				continue
			}
			if width, ok := matchByte(pattern[p:], s[i]); ok {
				p, i = p+width, i+1
				continue
			}
		}
		if afterStar < 0 {
			return false
		}
		absorbed++
		p, i = afterStar, absorbed
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// matchByte tests b against the first term of pattern and returns that term's width.
func matchByte(pattern []byte, b byte) (width int, ok bool) {
	switch {
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchClass(pattern, b)
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == b
	}
	return 1, pattern[0] == b
}

// matchClass lets a class without a closing bracket run to the end of the pattern.
func matchClass(pattern []byte, b byte) (width int, ok bool) {
	p := 1
	negated := p < len(pattern) && pattern[p] == '^'
	if negated {
		p++
	}
	for ; p < len(pattern); p++ {
		switch first := pattern[p]; {
		case first == '\\' && p+1 < len(pattern):
			p++
			ok = ok || pattern[p] == b
		case first == ']':
			return p + 1, ok != negated
		case p+2 < len(pattern) && pattern[p+1] == '-':
			p += 2
			ok = ok || min(first, pattern[p]) <= b && b <= max(first, pattern[p])
		default:
			ok = ok || first == b
		}
	}
	return p, ok != negated
}
