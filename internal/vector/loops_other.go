//go:build !amd64

package vector

// Nothing below is called.
const available = false

func deltaOffset(*float64, *uint64, int, *Deltas) uint64        { return 0 }
func deltaZigzag(*float64, *uint64, int, *Deltas) uint64        { return 0 }
func foursOffset(*int64, *uint64, int, int64) int64             { return 0 }
func foursZigzag(*int64, *uint64, int, int64) int64             { return 0 }
func scaleFours(*float64, *int64, int, *Scale) uint64           { return 0 }
func addCompensated(*float64, *float64, *float64, int)          {}
func below(*float64, int, float64) int                          { return 0 }
func every(*float64, *float64, int, int)                        {}
func progression(*int64, int, *[4]int64, int64)                 {}
func equal(*float64, int, uint64) int                           { return 0 }
func growth(*float64, *int64, int, *Edges)                      {}
func increases(*float64, *float64, *float64, int, *Windows) int { return 0 }
func steps(*byte, int, *[16]byte) (int64, int64)                { return 0, 0 }
func survey(*float64, int) (uint64, uint64, uint64)             { return 0, 0, 0 }
func seconds(*float64, *int64, int, int64)                      {}
func products(*[4]float64, *[4][]float64, *[4][]float64, int)   {}
func welford(*Spreads, *float64, *[Lanes]int, int)              {}
func deltaOrdered(*float64, *uint64, int, *Deltas, bool)        {}
func totals(*Totals, *[4][]float64, int)                        {}
