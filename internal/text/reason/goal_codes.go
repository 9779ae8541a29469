package reason

func init() {
	register("Finding the Goal",
		failure("goal_id_required", 2,
			"No single Goal is implied.",
			"Add `--goal-id`; `goals` lists them."),
		failure("goal_id_not_one_segment", 2,
			"The Goal id is not a valid file name.",
			"Correct `--goal-id`."),
		failure("registry_required runtime_root_required state_file_required", 2,
			"No registry says where the Goal is.",
			"Change to the project directory, or add `--registry`."),
		failure("goal_not_found", 3,
			"The runtime root has no such Goal.",
			"Check `--goal-id` and `--runtime-root`. A Goal in Markdown files needs `--registry` or `--state-file`.").adviseNothing(),
		failure("goal_not_registered", 3,
			"The registry has no such Goal.",
			"Check the id with `goals`. If only the project's registry has lost the entry, `status` outside the project prints the commands that restore it.").adviseCommand("goals").onScreen("check the id"),
		failure("two_runtime_roots two_state_files", 3,
			"Two locations claim the Goal.",
			"Give only `--registry`, naming the one that agents use.").adviseHelp(),
		failure("registry_unreadable", 3,
			"The registry is missing or not LoopX's JSON.",
			"Correct the path or the file.").
			adviseRetryAfter("correct the registry or its path"),
		failure("registry_schema_unknown", 3,
			"A newer LoopX wrote the registry.",
			"Upgrade loopx-migrate."),
		failure("runtime_root_missing", 3,
			"The registry's runtime root does not exist.",
			"Mount it, or correct the registry.").
			adviseRetryAfter("create the runtime root that the registry names, or correct the registry"),
		failure("runtime_root_unreachable state_file_unreachable registry_unreachable", 7,
			"The path cannot be read.",
			"Check the path and its permissions.").adviseHelp(),
		hold("remote_authority",
			"The registry enables a remote authority for this Goal.",
			"Migrate it on that host, or set `enabled` to false."),
		hold("state_file_shared",
			"Two Goals name one state file.",
			"Correct the registry."),
		acceptableHold("second_state_file",
			"The Goal has a state file that the registry does not name.",
			"Accept if the registry names the current one; the other stays as it is.").
			acceptIf("the registry names the current state file").
			curedBy("move the other state file away, or name it in the registry"),
	)
}

// Codes that decide what status reports.
const (
	CandidateDiverged       = "candidate_diverged"
	CertificateMismatch     = "certificate_mismatch"
	ExportDiffers           = "export_differs"
	FenceUnreadable         = "fence_unreadable"
	FileTooLarge            = "file_too_large"
	GatewayUnreachable      = "gateway_unreachable"
	GoalFrozen              = "goal_frozen"
	HistoryRewritten        = "history_rewritten"
	Incident                = "incident"
	NoPermission            = "no_permission"
	ParityDiffers           = "parity_differs"
	ReadBackDiffers         = "read_back_differs"
	SectionMissing          = "section_missing"
	SelectedStoreUnreadable = "selected_store_unreadable"
	SelectorUnreadable      = "selector_unreadable"
	ServiceFileUnusable     = "service_file_unusable"
	SourceMovedWhileFrozen  = "source_moved_while_frozen"
	StoreIdentityMismatch   = "store_identity_mismatch"
	StoreNotAsBound         = "store_not_as_bound"
	TargetMovedWhileFrozen  = "target_moved_while_frozen"
	Timeout                 = "timeout"
	TokenRefused            = "token_refused"
	TwoStateFiles           = "two_state_files"
)
