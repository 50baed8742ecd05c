// Package pipeline runs MongoDB's aggregation pipelines over a stream of documents.
//
// Each stage pushes documents into the next. Only $sort, $group, $sample and
// $facet hold documents, each within Options.BytesMax, and let go of them as
// they pass them on. Options.Hold is told of these, and of the documents that
// $unwind, $lookup and the other stages have in flight.
//
// Above: model/document, update, door/mongo. Below: project, order, match, expr, value.
// Concurrency: a Pipeline is immutable; its runs are independent.
// Invariant: a pushed document is valid only during the push; a stage copies what it keeps.
// Read pipeline.go first, then stages.go.
package pipeline
