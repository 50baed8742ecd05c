// Package residency decides which regions may have a set of keys, or a tenant's samples.
//
// Promise: data reaches a region only if its writer has named that region, in the declaration of the time of the
// write or in a later one.
//
// The rule: a wider set of regions takes effect when every region of the old and the new set names all of the new
// set. A narrower one takes effect at once.
//
// Each region keeps a Ledger beside its data, and tells it to its peers. Data moves only to a region that the whole
// ledger names, and that has stored the ledger before. So a declaration always travels ahead of the data.
//
// Above: region/homes and region/samples. Below: nothing. The package has no clock and does no I/O.
// Concurrency: a Ledger is never changed. Its methods return a new one.
// Invariant: a ledger loses no region, and its versions only rise.
// Read ledger.go first, then hear.go.
package residency
