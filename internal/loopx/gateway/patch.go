package gateway

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"io"
	"slices"
)

// A patch encodes a JSON text as its difference from an earlier one.
//
// LoopX's own deltas have one splice for each list, so two distant changes carry all the records
// between them. A patch copies every unchanged record, and compresses the rest.
//
// A patch is a DEFLATE stream of steps. Each is three unsigned varints and some bytes: the offset
// and the length of a part of the base to copy, then the length of the bytes that follow it.

// recordSeparator ends a record in a list of objects.
var recordSeparator = []byte("},{")

// makePatch returns the patch from base to text. With an empty base it is the compressed text.
func makePatch(base, text []byte) []byte {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.BestSpeed) // the level is valid, and writing to a buffer cannot fail
	var offset, length, literal, at int            // the current step; its literal bytes are text[literal:at]
	flush := func() {
		var step []byte
		for _, n := range []int{offset, length, at - literal} {
			step = binary.AppendUvarint(step, uint64(n))
		}
		_, _ = w.Write(step)
		_, _ = w.Write(text[literal:at])
	}
	seed, offsets, end := maphash.MakeSeed(), map[uint64]int{}, 0
	for record := range bytes.SplitAfterSeq(base, recordSeparator) {
		offsets[maphash.Bytes(seed, record)] = end
		end += len(record)
	}
	for record := range bytes.SplitAfterSeq(text, recordSeparator) {
		if literal == at && bytes.HasPrefix(base[offset+length:], record) {
			length, literal = length+len(record), at+len(record)
		} else if found, known := offsets[maphash.Bytes(seed, record)]; known && len(record) > 0 && bytes.HasPrefix(base[found:], record) {
			flush()
			offset, length, literal = found, len(record), at+len(record)
		}
		at += len(record)
	}
	flush()
	_ = w.Close()
	return out.Bytes()
}

// errInvalidPatch refuses a patch that is damaged, does not fit its base, or makes a text beyond the limit.
var errInvalidPatch = errors.New("the patch is damaged or too large")

// applyPatch returns the text of a patch, which may have at most limit bytes. A base other than the one given to
// makePatch yields a wrong text, so the caller must compare digests.
func applyPatch(base, patch []byte, limit int) ([]byte, error) {
	in := bufio.NewReader(flate.NewReader(bytes.NewReader(patch)))
	text := make([]byte, 0, min(len(base)+len(patch), limit))
	for first := true; ; first = false {
		offset, err := binary.ReadUvarint(in)
		if err == io.EOF && !first { //nolint:errorlint // a stream that is cut off gives ErrUnexpectedEOF
			return text, nil
		}
		length, err2 := binary.ReadUvarint(in)
		literal, err3 := binary.ReadUvarint(in)
		size, room := uint64(len(base)), uint64(limit-len(text))
		if err != nil || err2 != nil || err3 != nil || offset > size || length > size-offset || length > room || literal > room-length ||
			length == 0 && !first { // so that the limit bounds the number of steps
			return nil, errInvalidPatch
		}
		text = append(text, base[offset:offset+length]...)
		at := len(text)
		text = slices.Grow(text, int(literal))[:at+int(literal)]
		if _, err := io.ReadFull(in, text[at:]); err != nil {
			return nil, errInvalidPatch
		}
	}
}
