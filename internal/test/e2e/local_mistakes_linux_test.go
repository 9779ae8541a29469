package e2e

import "testing"

func TestFormatOfAnotherLoopXIsNoDamage(t *testing.T) {
	t.Parallel()
	const journal = " $(find ~ -path '*/authority/*' -name 'authority-store-*.json')"
	const userVersion = " | dd bs=1 seek=63 conv=notrunc of=$(find ~ -path '*/authority/*' -name '*.sqlite')"
	for store, edit := range map[string]struct{ upgrade, damage string }{
		"file":   {"sed -i s/authority_store_v1/authority_store_v9/" + journal, "sed -i s/store_v9/stXre/" + journal},
		"sqlite": {`printf '\003'` + userVersion, `printf '\000'` + userVersion},
	} {
		user := NewManyGoals(t, 1)
		user.Sh("loopx-migrate cutover --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes --to " + store)

		user.Sh(edit.upgrade)
		user.RunCLI("status").Want(t, 7, "upgrade loopx-migrate").WantAbsent(t, "damaged", "backup")

		user.Sh(edit.damage)
		user.RunCLI("status").Want(t, 6, "damaged", "from a backup")
	}
}

func TestMissingFolderOfTheShellIsNamed(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)

	user.Expect("mkdir ~/x && cd ~/x && rmdir ~/x && loopx-migrate status", 3, "the current folder was removed")
	user.Expect("TMPDIR=~/gone loopx-migrate rehearse --arms sqlite", 3, "unset TMPDIR")
	user.Shell("TMPDIR=~/gone loopx-migrate verify archive:none.jsonl").WantAbsent(t, "TMPDIR")
}

func TestImportOfABackupLeadsToRestore(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t)

	user.RunCLI("import shop.tar.gz").Want(t, 2, "restore FILE")
	user.RunCLI("import shop").Want(t, 2).WantAbsent(t, "restore")
}
