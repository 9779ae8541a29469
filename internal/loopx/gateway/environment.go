package gateway

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

//go:embed hook.cjs
var hook []byte

const (
	hookName     = "hook.cjs"
	settingsName = "gateway.json"
	// settingsSchema is the version of the settings file, which release 0.4.0 does not have. Each hook has its own
	// directory, and reads only the settings there.
	settingsSchema = "loopx_migrate_gateway_settings_v1"
	// addressVariable names a socket, or a directory of interchangeable sockets.
	addressVariable = "LOOPX_MIGRATE_GATEWAY"
)

func writeIfChanged(path string, content []byte) error {
	if installed, err := system.ReadFile(path); err == nil && bytes.Equal(installed, content) {
		return nil
	}
	if err := atomicfile.Replace(path, 0o644, content); err != nil {
		return err
	}
	return os.Chmod(path, 0o644) // regardless of the umask, since Start may serve another user
}

// hookVariables returns the environment variables that preload the hook. Unlike --import, --require does not change
// how Node.js loads the main script of other programs.
func hookVariables(env []string, dir, address string) []string {
	preload, options := preloadOption(dir), lookupEnv(env, "NODE_OPTIONS")
	if !strings.Contains(options, preload) {
		options = strings.TrimSpace(preload + " " + options)
	}
	return []string{"NODE_OPTIONS=" + options, addressVariable + "=" + address}
}

func preloadOption(dir string) string {
	return `--require="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(filepath.Join(dir, hookName)) + `"`
}

// WithoutHook removes the exec command's changes from an environment, and switches an installed hook off. A LoopX
// process that tests a fence must be refused at once, and must not leave a waiting write in the agents' background
// process.
func WithoutHook(env []string) []string {
	env = append(slices.Clip(env), HookSwitch+"=off")
	preload, options := preloadOption(filepath.Dir(lookupEnv(env, "TMPDIR"))), lookupEnv(env, "NODE_OPTIONS")
	if !strings.Contains(options, preload) {
		return env
	}
	return append(slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		return strings.HasPrefix(entry, "TMPDIR=") || strings.HasPrefix(entry, "NODE_OPTIONS=")
	}), "NODE_OPTIONS="+strings.TrimSpace(strings.Replace(options, preload, "", 1)))
}

// agentVariables returns hookVariables and a separate TMPDIR. LoopX keeps one background process for each temporary
// directory, and the one in the usual directory may have been started without the hook.
func agentVariables(env []string, dir, address string) []string {
	return append(hookVariables(env, dir, address), "TMPDIR="+filepath.Join(dir, "tmp"))
}

func lookupEnv(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}

// isCredential reports whether an environment entry can hold a database secret or point to one.
func isCredential(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return strings.HasPrefix(name, "LOOPX_MIGRATE_POSTGRES") ||
		slices.Contains([]string{"PGPASSWORD", "PGPASSFILE", "PGSERVICE", "PGSERVICEFILE", "PGSSLKEY", "PGSSLPASSWORD"}, name)
}

// agentEnvironment is env without credentials and with the given variables.
func agentEnvironment(env, variables []string) []string {
	return append(slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return isCredential(entry) || lookupEnv(variables, name) != ""
	}), variables...)
}

// prepareHookDir creates the directory that holds the hook and the TMPDIR of all agents with the same settings. Its
// name is a keyed hash, because the settings can include a password. Without a socket, the hook looks for gateways in
// the directory itself.
func prepareHookDir(base, socket string, settings []string) (string, error) {
	if err := ensurePrivateDir(base); err != nil {
		return "", err
	}
	keyFile := filepath.Join(base, "key")
	key, err := system.ReadFile(keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		if err = atomicfile.Create(keyFile, 0o600, []byte(rand.Text())); err == nil || errors.Is(err, fs.ErrExist) {
			key, err = system.ReadFile(keyFile)
		}
	}
	if err != nil {
		return "", err
	}
	sum := hmac.New(sha256.New, key)
	sum.Write(hook)
	sum.Write([]byte(socket + "\x00" + strings.Join(settings, "\x00")))
	dir := filepath.Join(base, hex.EncodeToString(sum.Sum(nil)[:5]))
	if err := os.MkdirAll(filepath.Join(dir, "tmp"), 0o700); err != nil {
		return "", err
	}
	text, err := json.Marshal(map[string]any{"schema_version": settingsSchema, "address": cmp.Or(socket, dir), "wait": true})
	if err != nil {
		return "", err
	}
	return dir, errors.Join(writeIfChanged(filepath.Join(dir, settingsName), text), writeIfChanged(filepath.Join(dir, hookName), hook))
}

// ensurePrivateDir creates a directory that only this user can change: Node.js runs code from it.
func ensurePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return failure.Refuse(failure.KindRefused, "gateway_directory_unusable", "cannot create a directory for the hook: %s", err)
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || !isPrivate(dir, info) {
		return failure.Refuse(failure.KindRefused, "gateway_directory_unusable", "%q must be a directory that you own and nobody else can write to", dir)
	}
	return nil
}
