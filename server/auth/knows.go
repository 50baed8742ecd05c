package auth

// Knows reports whether Login may accept that name.
func (g *Gate) Knows(name string) bool {
	s := g.current.Load()
	for _, who := range s.tokens {
		if who.Name == name {
			return true
		}
	}
	return name == defaultUser || s.hashes[name] != ""
}
