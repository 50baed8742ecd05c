package gap

import "time"

// ShortImport is how long an import may run and still be everyday work, such as a job of cron.
const ShortImport = 30 * time.Second

// YoungImport reports whether g is the gap of a running import that has opened within ShortImport.
func (g *Gap) YoungImport(now time.Time) bool {
	return g.Cause == Import && g.Pending() && now.Sub(g.Opened) < ShortImport
}
