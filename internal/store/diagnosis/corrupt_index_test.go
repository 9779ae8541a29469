package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCorruptIndexIsNoDamageToTheGoal(t *testing.T) {
	index := OfAnswer("XX002", "index contains unexpected zero page")
	assert.Contains(t, index.Remedy, "REINDEX")
	assert.NotEqual(t, Corrupt, index.Condition)
	assert.Equal(t, Corrupt, OfAnswer("XX001", "invalid page in block 0").Condition)
}

func TestOnlyAMissingRelationFileIsDamage(t *testing.T) {
	for message, isDamage := range map[string]bool{
		`could not open file "base/16384/16402": No such file or directory`:         true,
		`konnte Datei »pg_tblspc/16390/PG_15_202209061/16384/16402.1« nicht öffnen`: true,
		`could not access file "$libdir/plpgsql": No such file or directory`:        false,
		`could not open file "base/pgsql_tmp/pgsql_tmp12.0"`:                        false,
	} {
		assert.Equal(t, isDamage, OfAnswer("58P01", message).Condition == Corrupt, message)
	}
}
