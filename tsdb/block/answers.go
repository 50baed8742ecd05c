package block

// Answer returns what Remember was told about a generation, nil if it is not kept.
func (f *Facts) Answer(id ID, question string) any {
	return f.get(factKey{id, factAnswer, question})
}

// Remember keeps an answer of so many bytes if there is room. The question must name all else
// that the answer depends on.
func (f *Facts) Remember(id ID, question string, answer any, bytes int) {
	if f.admits(bytes + len(question)) {
		f.put(factKey{id, factAnswer, question}, answer, bytes)
	}
}
