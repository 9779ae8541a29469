package witness

// storedState has the columns in which PostgreSQL keeps a commit's state; nil is NULL. A v0 row has only the
// projection. A v1 row has the digest, and either a checkpoint or a delta.
type storedState struct {
	projection, delta, digest    *string
	checkpoint, checkpointDigest *string
}

// postgresStates rebuilds the states of consecutive rows. A database that LoopX has upgraded has v0 rows first.
type postgresStates struct {
	parser   cachingParser
	count    uint64
	last     *value
	sawV1Row bool
}

// next returns the verified state after the next row.
func (p *postgresStates) next(t *row, s storedState) (_ *value, err error) {
	p.count++
	if t.cursor != p.count {
		return nil, t.newDefect("order", "cursor", "it should be %d", p.count)
	}
	if s.projection != nil {
		p.last, err = p.readV0(t, s)
		return p.last, err
	}
	p.sawV1Row = true
	if (t.cursor-1)%checkpointEvery == 0 {
		p.last, err = p.readCheckpoint(t, s)
	} else {
		p.last, err = p.replayDelta(t, s)
	}
	if err == nil && !isDigestOf(s.digest, p.last) {
		return nil, t.newDefect("chain", "projection_digest", "it is not that of the replayed state")
	}
	return p.last, err
}

func (p *postgresStates) readV0(t *row, s storedState) (*value, error) {
	if p.sawV1Row || s != (storedState{projection: s.projection}) {
		return nil, t.newDefect("format", "projection", "only rows from before an upgrade to v1 have one")
	}
	state, err := p.parser.parse(*s.projection)
	if err != nil {
		return nil, t.newDefect("format", "projection", "%v", err)
	}
	return state, nil
}

func (p *postgresStates) readCheckpoint(t *row, s storedState) (*value, error) {
	if s.checkpoint == nil || s.delta != nil {
		return nil, t.newDefect("chain", "checkpoint", "this row must have one, and no delta")
	}
	state, err := p.parser.parse(*s.checkpoint)
	if err != nil || !isDigestOf(s.checkpointDigest, state) {
		return nil, t.newDefect("chain", "checkpoint", "its digest is not that of its projection")
	}
	return state, nil
}

func (p *postgresStates) replayDelta(t *row, s storedState) (*value, error) {
	if s.delta == nil || s.checkpoint != nil {
		return nil, t.newDefect("chain", "delta", "this row must have one, and no checkpoint")
	}
	delta, err := parse(*s.delta)
	if err != nil {
		return nil, t.newDefect("format", "delta", "%v", err)
	}
	state, err := applyDelta(p.last, delta)
	if err != nil {
		return nil, t.newDefect("chain", "delta", "%v", err)
	}
	return state, nil
}

func isDigestOf(claimed *string, state *value) bool {
	return claimed != nil && *claimed == state.digest()
}

// encodeV1State returns what format v1 stores for the state of rows[i].
func encodeV1State(rows []*row, i int) storedState {
	state := rows[i].projection
	digest := new(state.digest())
	if i%checkpointEvery == 0 {
		return storedState{digest: digest, checkpoint: new(state.canonical()), checkpointDigest: digest}
	}
	return storedState{digest: digest, delta: new(buildDelta(rows[i-1].projection, state).canonical())}
}
