package main

import "testing"

func TestACommandThatDeletesRefusesAnEmptyBound(t *testing.T) {
	for _, command := range []string{"archive delete --match=m --yes", "correct --match=m --set=a=b --yes"} {
		for _, flag := range []string{"--start", "--end"} {
			user{t: t}.want(exitUsage, command+" --url=http://127.0.0.1:1 "+flag+"=", flag+" is empty")
		}
	}
}
