// Package adopt implements the command adopt, through [cutover.Flow.Once]. It lets a Goal continue from a store that is
// not what the records expect: after a restore, a failover, a lost server or damage.
package adopt
