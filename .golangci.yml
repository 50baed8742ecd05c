# The standard set of linters, and forbidigo. make lint asks them about lines that are
# new or changed since the commit in .ci/lint/since, tests included.
version: "2"

run:
  build-tags: [e2e]
  timeout: 45m # The first run compiles all packages.

linters:
  enable: [forbidigo]
  settings:
    forbidigo:
      forbid:
        - pattern: ^synctest\.Test$
          msg: it can crash the race detector; call bubble.Test
    errcheck:
      exclude-functions:
        # Reports go to a terminal or a buffer; nobody is left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # What was read is there; closing its source has no news. An iterator's errors
        # are those of Err.
        - (io.ReadCloser).Close
        - (github.com/varve-db/varve/kv.Iterator).Close
        # Whoever gives a connection up has an error to tell already, or none.
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.PacketConn).Close
    staticcheck:
      # The default, without QF: those are offers to an editor and no faults.
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, "-QF*"]
  exclusions:
    rules:
      - path: internal/bubble/
        linters: [forbidigo]
      # A test cleans up what it opened; the test of closing checks the error itself.
      - path: _test\.go
        linters: [errcheck]
        text: '\.Close` is not checked'
      # chunkenc.Iterator's Seek is not io.Seeker's, as govet believes.
      - linters: [govet]
        text: '^stdmethods: method Seek'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
