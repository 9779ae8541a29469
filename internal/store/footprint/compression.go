package footprint

import "encoding/binary"

// estimateStoredBytes returns about how much room PostgreSQL needs for a JSON value. The server compresses a value
// of more than 2 kB if that saves a quarter. Of a long value, only samples are examined.
func estimateStoredBytes(value []byte) int64 {
	const threshold, samples, sampleBytes = 2000, 4, 16 << 10
	length := int64(len(value))
	if length < threshold {
		return length
	}
	var before, after int64
	for at := 0; at < len(value); at += max(sampleBytes, len(value)/samples) {
		sample := value[at:min(len(value), at+sampleBytes)]
		before += int64(len(sample))
		after += estimateCompressedBytes(sample)
	}
	if after > before*3/4 {
		return length
	}
	return length * after / before
}

// estimateCompressedBytes counts the output of a compressor with the limits of pglz, the server's default. Deflate
// would promise too much, because it looks further back and also encodes the literals.
func estimateCompressedBytes(text []byte) int64 {
	const window, shortestMatch, longestMatch, literalBits, matchBits = 4096, 4, 273, 9, 20
	var lastSeen [1 << 12]int32
	var bits int64
	for at, covered := 0, 0; at+shortestMatch <= len(text); at++ {
		hash := binary.LittleEndian.Uint32(text[at:]) * 2654435761 >> 20
		from := int(lastSeen[hash])
		lastSeen[hash] = int32(at)
		if at < covered {
			continue
		}
		match := 0
		if from < at && at-from < window {
			for match < min(longestMatch, len(text)-at) && text[from+match] == text[at+match] {
				match++
			}
		}
		if match < shortestMatch {
			bits += literalBits
			continue
		}
		bits += matchBits
		covered = at + match
	}
	return bits / 8
}
