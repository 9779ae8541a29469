package export

import "slices"

// parsedLine is a line as it was read and parsed, and where the reader stood after it.
type parsedLine struct {
	line     *line
	readErr  error // of reading it; io.EOF after the last one
	parseErr error // of parsing it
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

// readAhead parses lines on a second core, which is a third of an audit's work. It holds at most
// two batches. After stop the file is no longer read.
func (r *lineReader) readAhead() (next func() parsedLine, stop func()) {
	const batchBytes = 256 << 10
	batches, stopped := make(chan []parsedLine), make(chan struct{})
	go func() {
		defer close(batches)
		for last := false; !last; {
			var batch []parsedLine
			for start := r.bytes; !last && r.bytes-start < batchBytes; {
				p := r.parseNext()
				batch, last = append(batch, p), p.readErr != nil || p.parseErr != nil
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
