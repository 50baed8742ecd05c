package main

import "testing"

func TestOnlyItsOpenersChangeTheBase(t *testing.T) {
	got := subjectsOf(t, ruleBase, map[string]string{"server/server.go": `package server
type base struct{ archive archiveBase; count int }
type holder struct{ b *base }
type embedder struct{ *base; count int }

func openBase(b *base) { b.count = 1 }
func (b *base) openArchive() { b.archive.publish = nil }
func (h *holder) keep(b *base) { h.b = b }
func (e embedder) own(b *batch) { e.count, b.count = 1, 2 }

func (b *base) method() { b.count += 1 }
func (h *holder) field() { h.b.archive.byName["a"] = nil }
func (h *holder) alias() { b := h.b; go func() { b.count = 1 }() }
func (e embedder) promoted() { e.archive.auditor = nil }
func openPart(o *base) { _, o.archive.publish = 1, nil }
func assemble() { b, _ := openBase(); b.count = 1 }
`})
	want := "server.(base).method server.(embedder).promoted server.(holder).alias server.(holder).field server.assemble server.openPart"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
