// Package budget sends the most expensive requests that the limits allow to each door of the
// built binary, eight at once, on a node with 512 MiB. Each has to be answered or refused in time,
// the resident memory has to stay below 1.25 times the setting, and the node has to stop and start.
//
// The requests are in testdata/, a file for each door. The node itself lists its routes and
// commands, and one without an entry fails the test. A line of such a file is one of:
//
//	constant NAME...         these cost little whatever they are sent; each is sent bare
//	once REQUEST ==> REGEXP  one client sends it, to prepare data
//	REQUEST ==> REGEXP       eight clients send it; one of the answers has to match
//	full REQUEST ==> REGEXP  the same, only with VARVE_LONG
//	last REQUEST             eight clients send it, and the node is stopped meanwhile
//
// In a request, <<3:a#,>> stands for a0,a1,a2, and a count may end in K or M. @ is the number of
// the client. Requests on one connection are separated by " ;; ".
//
// packed_test.go has the requests that are small as they are sent, and large once they are unpacked.
//
// The tests have the build tag e2e, and need Linux.
//
//	VARVE_BINARY       the server; without it one is built
//	VARVE_LONG         adds the requests that take minutes
//
// Read budget_test.go first.
package budget
