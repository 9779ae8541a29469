package export

import "slices"

// parsedLine is the result of reading and parsing one line, with the reader's position after it.
type parsedLine struct {
	line     *line
	readErr  error // io.EOF after the last line
	parseErr error
	number   int
	bytes    int64
}

func (r *lineReader) parseNext() parsedLine {
	text, err := r.next()
	p := parsedLine{readErr: err, number: r.number, bytes: r.bytes}
	if err == nil {
		p.line, p.parseErr = parseLine(slices.Clone(text))
	}
	return p
}

// readAhead parses lines in another goroutine, because parsing is a third of an audit's work. It keeps at
// most two batches in memory. After stop returns, the file is no longer read.
func (r *lineReader) readAhead() (next func() parsedLine, stop func()) {
	const batchBytes = 256 << 10
	batches, stopped := make(chan []parsedLine), make(chan struct{})
	go func() {
		defer close(batches)
		for last := false; !last; {
			var batch []parsedLine
			for start := r.bytes; !last && r.bytes-start < batchBytes; {
				p := r.parseNext()
				batch = append(batch, p)
				last = p.readErr != nil || p.parseErr != nil
			}
			select {
			case batches <- batch:
			case <-stopped:
				return
			}
		}
	}()
	var batch []parsedLine
	next = func() parsedLine {
		if len(batch) == 0 {
			batch = <-batches // the caller stops at the first error, which ends the last batch
		}
		p := batch[0]
		batch = batch[1:]
		return p
	}
	return next, func() {
		close(stopped)
		for range batches {
		}
	}
}
