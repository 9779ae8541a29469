package manifest

const (
	hostSchema = "loopx_migrate_host_v1"
	seenSchema = "loopx_migrate_seen_v1"
)

// schemaV2 adds intent.oldest_formats. One earlier release wrote that key under version 1, which is still read.
const schemaV2 = "loopx_migration_manifest_v2"

// schemaV3 adds export. An earlier release would resume an export without lifting the writer fence.
const schemaV3 = "loopx_migration_manifest_v3"

// Schemas lists the versions of the manifest that this release reads, oldest first.
func Schemas() []string { return []string{SchemaVersion, schemaV2, schemaV3} }

// oldestSchema returns the oldest version that has all the keys this manifest uses, so that earlier
// releases can read it whenever possible.
func (m *Manifest) oldestSchema() string {
	if m.Export != nil {
		return schemaV3
	}
	if m.Intent != nil && m.Intent.OldestFormats {
		return schemaV2
	}
	return SchemaVersion
}

// TranslationSchema is the schema_version in the first row of a translation list. Lists of
// earlier releases have the same rows without it.
const TranslationSchema = "loopx_migrate_translation_v1"

// The formats of the documents in a Goal's folder.
var (
	manifestFormat = sealedFormat(schemaV3, schemaV2, SchemaVersion)
	outcomeFormat  = sealedFormat(OutcomeSchema)
	grantsFormat   = sealedFormat(GrantsSchema)
	// Earlier releases could store these two without a version.
	hostFormat = sealedFormat(hostSchema, "")
	seenFormat = sealedFormat(seenSchema, "")
)
