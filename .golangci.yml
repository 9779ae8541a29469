# The linters, each with the reason why it is on. What is not named is off: the
# layering, the comments and the format are tests in internal/test/archtest.
version: "2"

run:
  # With these tags all tests are read; the files they leave out are short ones.
  build-tags: [cluster, compat, cost, faultinject, installed, interop, leftovers, live, scale, torture]
  timeout: 0 # the first run compiles everything

linters:
  default: none
  enable:
    - errcheck        # no error is dropped: the habit this program depends on most
    - errorlint       # errors that cross packages are wrapped, so == and type assertions miss them
    - govet           # what the Go project itself thinks is a mistake
    - staticcheck     # mistakes, deprecated calls, and idiom
    - unused          # code that nothing reaches is code that nothing tests
    - ineffassign     # a value that is thrown away was meant to be used
    - wastedassign    # the same, one assignment later
    - unconvert       # a conversion that does nothing suggests that it does
    - unparam         # a parameter or result that never varies is not one
    - rowserrcheck    # a scan that ends early looks like a short history
    - durationcheck   # seconds times seconds
    - makezero        # append to a slice that was made with a length
    - reassign        # another package's variable is not ours to set
    - bidichk         # source that does not read the way it runs
    - misspell        # operators read our messages
    - dupword         # and the same for words written twice
    # make lint runs lll separately, on new and changed lines only.

  settings:
    errcheck:
      exclude-functions:
        # Outside internal/system/faultio an os.File is open for reading only (internal/test/archtest
        # sees to it), and closing such a file loses nothing.
        - (*os.File).Close
        # A hash never fails, and a bufio.Writer keeps its first error until Flush.
        - fmt.Fprintf(hash.Hash)
        - fmt.Fprint(*bufio.Writer)
        - fmt.Fprintf(*bufio.Writer)
        # A connection is closed after its transaction has ended one way or the other.
        - (*github.com/jackc/pgx/v5.Conn).Close
    staticcheck:
      checks:
        - all
        - -QF*    # suggestions of taste, not findings
        - -ST1000 # package comments: internal/test/archtest, which also knows main
        - -ST1020 # comments begin with the name, but "Name: what" is this code's way as well
        - -ST1021 # the same for types
        - -ST1022 # the same for variables
        - -ST1003 # names: LoopX's own spelling stays where a format is named after it
        - -ST1005 # messages may begin with a name that has a capital, such as LoopX or SQLite

  exclusions:
    rules:
      # A message stays in one piece, so that a search finds it. This matches a line with a long string.
      - linters: [lll]
        source: '^[^"]*("[^"]*"[^"]*)*"[^"]{80,}"'
      # A workload has one operation on each line.
      - linters: [lll]
        path: rehearsal/workload_v1_test.go
        source: '\{"'
      # It comes straight from our own readers, in loops over every byte of a history.
      - linters: [errorlint]
        source: 'err(or)? [!=]= io\.EOF'
      # It has failed the test by then; what it returns is for those who look further.
      - linters: [errcheck]
        source: '([rR]equireRefusal|[rR]equireRefusalWithoutChange|requireReason|r\.refused)\('
      # What a test read through a handle has been checked; closing it decides nothing.
      - linters: [errcheck]
        path: _test\.go|^internal/test/(e2e|crashtest|rig)/
        source: 'Close\('
      # SQL says READ COMMITTED READ ONLY.
      - linters: [dupword]
        path: internal/store/pgstore/
        source: 'READ'
      # SQL selects one null for each column that format v0 lacks.
      - linters: [dupword]
        path: internal/store/witness/postgres\.go
        source: '"null, null'
      # Lists of effects name the same one twice in a row.
      - linters: [dupword]
        path: _test\.go|^internal/test/(e2e|crashtest|rig)/
      # A fake's or a script's parameter may have one value today.
      - linters: [unparam]
        path: _test\.go|^internal/test/(e2e|crashtest|rig)/
      # It walks every kind of wrapper itself, which errors.As would hide from it.
      - linters: [errorlint]
        path: internal/store/pgstore/redact_test.go
      # The second implementation compares errors of encoding/json as that package documents them.
      - linters: [errorlint]
        path: internal/canonical/.*_test\.go

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
