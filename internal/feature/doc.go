// Package feature is the table of what older releases lack. A feature has a level, which nodes tell each
// other, and a data format, which keeps older releases from opening a folder.
//
// Oldest is the level below which a running node is refused.
//
// Above: server/member, which judges levels, kv/pebblekv, which raises formats, and the parts that ask
// before they use a feature. Below: nothing.
// Concurrency: the package is pure.
// Invariant: a number that a release has used never changes.
package feature
