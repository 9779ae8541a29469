package filestore

import (
	"bytes"
	"crypto/sha256"
	"encoding"
	"hash"

	"github.com/loopx-project/loopx-migrate/authority"
)

// prefixSum hashes a sequence of texts that often share a prefix. It saves the hash state at regular intervals,
// and resumes from the last state before the new text differs from the previous one.
type prefixSum struct {
	sum    hash.Hash
	text   []byte   // the text hashed last
	states [][]byte // the hash state after each full stride of text
}

// sumStride is the number of bytes between saved states. It balances rehashing before a change against the memory
// for states.
const sumStride = 1 << 10

func (p *prefixSum) digest(text []byte) (d authority.Digest) {
	if p.sum == nil {
		p.sum = sha256.New()
	}
	known := p.countSharedStrides(text)
	p.restoreState(known)
	at := known * sumStride
	p.text = append(p.text[:at], text[at:]...)
	p.states = p.states[:known]
	for ; len(text)-at >= sumStride; at += sumStride {
		p.sum.Write(text[at : at+sumStride])
		p.saveState()
	}
	p.sum.Write(text[at:])
	p.sum.Sum(d[:0])
	return d
}

// countSharedStrides returns how many leading strides text shares with the previous text.
func (p *prefixSum) countSharedStrides(text []byte) int {
	n := min(len(p.states), len(text)/sumStride)
	for i := range n {
		if !bytes.Equal(p.text[i*sumStride:(i+1)*sumStride], text[i*sumStride:(i+1)*sumStride]) {
			return i
		}
	}
	return n
}

func (p *prefixSum) restoreState(strides int) {
	if strides == 0 {
		p.sum.Reset()
		return
	}
	if err := p.sum.(encoding.BinaryUnmarshaler).UnmarshalBinary(p.states[strides-1]); err != nil {
		panic("filestore: a state of sha256 cannot be restored: " + err.Error()) // saveState wrote it
	}
}

func (p *prefixSum) saveState() {
	var state []byte
	if n := len(p.states); n < cap(p.states) {
		state = p.states[:n+1][n][:0] // reuse the buffer of a discarded state
	}
	state, err := p.sum.(encoding.BinaryAppender).AppendBinary(state)
	if err != nil {
		panic("filestore: the state of sha256 cannot be saved: " + err.Error()) // crypto/sha256 documents that it can
	}
	p.states = append(p.states, state)
}
