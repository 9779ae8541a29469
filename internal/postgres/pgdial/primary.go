package pgdial

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// The driver asks one host after the other, so a hung node delays every connection by a whole time-out. It also takes a
// standby's answer for a failure of TLS, and logs in there again without it.

const (
	// HungHostDelay is how long a host may be silent before the next one is asked too. It allows for a slow login,
	// because of two hosts that take writes, the first to answer is chosen.
	HungHostDelay = 2 * time.Second
	// silentHostDelay replaces it while a host is known to hang.
	silentHostDelay = 500 * time.Millisecond
	// standbyPause is the time after which a standby is asked again. It may be promoted while another host is silent.
	standbyPause = time.Second
)

// PrimaryFinder chooses the host for each new connection to one cluster. The zero value is ready for use, and it is safe for
// concurrent use.
type PrimaryFinder struct {
	silentUntil sync.Map // for each address that has let its time-out pass, when it is waited for again
}

type address struct {
	host string
	port uint16
}

// ChooseHost reduces a configuration with several hosts to the one that is the primary. Each host has the whole
// ConnectTimeout, which must be set. The error is of the type Refusals.
//
// sessionAttrs is the value of target_session_attrs. If it is empty and no host is the primary, the first standby is
// chosen, and RefusalsBefore says why. A value that does not ask for the primary leaves the choice to the driver.
func (f *PrimaryFinder) ChooseHost(ctx context.Context, config *pgconn.Config, sessionAttrs string) error {
	validate := config.ValidateConnect
	switch sessionAttrs {
	case "":
		validate = pgconn.ValidateConnectTargetSessionAttrsPrimary
	case "primary", "read-write":
	default:
		return nil
	}
	hosts := splitByHost(config)
	if len(hosts) == 1 {
		return nil
	}
	chosen, refusals := f.askHosts(ctx, hosts, validate)
	if chosen < 0 && sessionAttrs == "" {
		chosen = slices.IndexFunc(refusals, IsStandbyError)
		attachRefusals(config, refusals)
	}
	if chosen < 0 {
		return refusals
	}
	config.Host = hosts[chosen].Host
	config.Port = hosts[chosen].Port
	config.TLSConfig = hosts[chosen].TLSConfig
	config.Fallbacks = hosts[chosen].Fallbacks
	return nil
}

// Refusals says why each host was not taken for the primary, in the order of the connection string.
type Refusals []error

// Error joins the hosts' errors.
func (r Refusals) Error() string { return errors.Join(r...).Error() }

// Unwrap returns the hosts' errors.
func (r Refusals) Unwrap() []error { return r }

const refusalsKey = "refusals"

func attachRefusals(config *pgconn.Config, refusals Refusals) {
	afterConnect := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[refusalsKey] = refusals
		if afterConnect == nil {
			return nil
		}
		return afterConnect(ctx, conn)
	}
}

// RefusalsBefore returns the hosts' answers if the connection went to a standby for want of a primary, and else nil.
func RefusalsBefore(conn *pgconn.PgConn) Refusals {
	refusals, _ := conn.CustomData()[refusalsKey].(Refusals)
	return refusals
}

// IsStandbyError reports whether a host was passed over because it takes no writes.
func IsStandbyError(err error) bool {
	return errors.Is(err, pgconn.ErrStandbyConnection) || errors.Is(err, pgconn.ErrReadOnlyConnection)
}

// CountHosts returns how many hosts a configuration names.
func CountHosts(config *pgconn.Config) int { return len(splitByHost(config)) }

// splitByHost returns a configuration for each host, which only logs in. Its fallbacks are those of sslmode.
func splitByHost(config *pgconn.Config) (hosts []*pgconn.Config) {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	for _, attempt := range slices.Concat([]*pgconn.FallbackConfig{first}, config.Fallbacks) {
		isKnown := func(host *pgconn.Config) bool { return addressOf(host) == address{attempt.Host, attempt.Port} }
		if i := slices.IndexFunc(hosts, isKnown); i >= 0 {
			hosts[i].Fallbacks = append(hosts[i].Fallbacks, attempt)
			continue
		}
		host := config.Copy()
		host.Host = attempt.Host
		host.Port = attempt.Port
		host.TLSConfig = attempt.TLSConfig
		host.Fallbacks = nil
		host.ValidateConnect = nil
		host.AfterConnect = nil
		hosts = append(hosts, host)
	}
	return hosts
}

func addressOf(host *pgconn.Config) address { return address{host.Host, host.Port} }

// answer is what the host with an index has said. err is nil for the primary.
type answer struct {
	index int
	err   error
}

// askHosts returns the index of the first host that passes validation, or else -1 and the hosts' errors.
func (f *PrimaryFinder) askHosts(
	ctx context.Context,
	hosts []*pgconn.Config,
	validate pgconn.ValidateConnectFunc,
) (chosen int, refusals Refusals) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer)
	refusals = make([]error, len(hosts))
	headStart := HungHostDelay
	if slices.ContainsFunc(hosts, f.isKnownToHang) {
		headStart = silentHostDelay
	}
	ticker := time.NewTicker(headStart)
	defer ticker.Stop()
	asked := 0
	askNext := func() {
		if asked < len(hosts) {
			go watchHost(ctx, hosts[asked], validate, asked, answers)
			asked++
			ticker.Reset(headStart)
		}
	}
	for askNext(); slices.Contains(refusals, nil); {
		select {
		case <-ctx.Done():
			return -1, []error{ctx.Err()}
		case <-ticker.C:
			if asked == len(hosts) && f.awaitsOnlySilentHosts(hosts, refusals) {
				for i := range refusals {
					refusals[i] = cmp.Or(refusals[i], context.DeadlineExceeded)
				}
				return -1, refusals
			}
			askNext()
		case got := <-answers:
			if got.err == nil {
				return got.index, nil
			}
			if host := hosts[got.index]; errors.Is(got.err, context.DeadlineExceeded) {
				f.silentUntil.Store(addressOf(host), time.Now().Add(host.ConnectTimeout))
			}
			refusals[got.index] = got.err
			askNext()
		}
	}
	return -1, refusals
}

// awaitsOnlySilentHosts reports whether a standby has answered, and the hosts that have not have just let a time-out
// pass. No connection to a standby is kept, so a command would otherwise wait for them before each query.
func (f *PrimaryFinder) awaitsOnlySilentHosts(hosts []*pgconn.Config, refusals []error) bool {
	for i, host := range hosts {
		if refusals[i] == nil && !f.isKnownToHang(host) {
			return false
		}
	}
	return slices.ContainsFunc(refusals, IsStandbyError)
}

func (f *PrimaryFinder) isKnownToHang(host *pgconn.Config) bool {
	stored, _ := f.silentUntil.Load(addressOf(host))
	until, _ := stored.(time.Time)
	return time.Now().Before(until)
}

// watchHost sends a host's answer, and further ones for as long as it is a standby.
func watchHost(
	ctx context.Context,
	host *pgconn.Config,
	validate pgconn.ValidateConnectFunc,
	index int,
	answers chan<- answer,
) {
	for ctx.Err() == nil {
		err := validateHost(ctx, host, validate)
		select {
		case answers <- answer{index, err}:
		case <-ctx.Done():
		}
		if !IsStandbyError(err) {
			return
		}
		select {
		case <-time.After(standbyPause):
		case <-ctx.Done():
		}
	}
}

func validateHost(ctx context.Context, host *pgconn.Config, validate pgconn.ValidateConnectFunc) error {
	ctx, cancel := context.WithTimeout(ctx, host.ConnectTimeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, host)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }() // nothing was written
	return validate(ctx, conn)
}
