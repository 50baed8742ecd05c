package main

import "testing"

func TestTheServerCannotGrowBack(t *testing.T) {
	mod := module{packages: []*pkg{
		{dir: "server", files: []file{{text: "1\n2\n"}, {text: "1\n", test: true}}},
		{dir: "server/member", files: []file{{text: "3\n"}}},
		{dir: "serverless", files: []file{{text: "1\n"}}},
	}}
	for over := range 2 {
		if found := checkTotals(mod, map[string]int{"server": 2 - over}); len(found) != over {
			t.Errorf("with %d lines too many: %v", over, found)
		}
	}
}
