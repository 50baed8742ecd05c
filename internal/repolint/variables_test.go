package main

import (
	"slices"
	"strings"
	"testing"
)

// subjectsOf lints a module, and returns the sorted subjects of one rule's findings.
func subjectsOf(t *testing.T, rule string, files map[string]string) string {
	t.Helper()
	var subjects []string
	for _, line := range plant(t, files, nil) {
		if parts := strings.Split(line, ": "); parts[1] == rule {
			subjects = append(subjects, parts[2])
		}
	}
	slices.Sort(subjects)
	return strings.Join(subjects, " ")
}

func TestAVariableNeedsATargetOrAReason(t *testing.T) {
	got := subjectsOf(t, ruleVariable, map[string]string{
		"Makefile":             "# COMMENTED=1\nsoak: export EXPORTED := 1\nsoak:\n\tSET=1 NOT_DIRECT=1 go test\n",
		".ci/run":              "export IN_CI=1\n",
		"kv/kv.go":             "package kv\nvar a = os.Getenv(\"PRODUCT\")\n",
		"kv/kvtest/kvtest.go":  "package kvtest\nfunc Number(t T, name string) { os.LookupEnv(name) }\n",
		"kv/put_bench_test.go": "package kv\nvar b = os.Getenv(\"SIZE\")\n",
		"e2e/etcd/go.mod":      "module other\n",
		"e2e/etcd/a_test.go":   "package etcd\nvar a = os.Getenv(\"NESTED\")\n",
		"kv/kv_test.go": `package kv
const variable = "CONSTANT"
func size(name string) { kvtest.Number(nil, name) }
func BenchmarkA(b B) { size("SIZE") }
func TestA(t T) {
	_ = os.Getenv("DIRECT") + os.Getenv(variable) + os.Getenv("COMMENTED")
	_ = os.Getenv("SET") + os.Getenv("EXPORTED") + os.Getenv("IN_CI") + os.Getenv("PATH")
	size("HELPED")
	seeds.Count(t, "COUNTED", 1, 2)
}`,
	})
	if want := "COMMENTED CONSTANT DIRECT HELPED NESTED"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
