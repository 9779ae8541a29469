# Run by `make dist`, which first writes the man page, the completions, the licence notices and sbom to bin/release.
version: 2
project_name: loopx-migrate

snapshot:
  version_template: "{{ .Env.VERSION }}" # as the programs print it

builds:
  - &build
    id: loopx-migrate
    binary: loopx-migrate
    main: ./cmd/loopx-migrate
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=true]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
    hooks:
      post:
        - cmd: '"{{ .Env.PYTHON }}" -m hatchling build --target wheel --directory dist'
          env: ["WHEEL_PROGRAM={{ .Path }}", "WHEEL_SYSTEM={{ .Os }}/{{ .Arch }}"]
  - <<: *build
    id: loopx-fleet
    binary: loopx-fleet
    main: ./cmd/loopx-fleet
    hooks: {} # it has no wheel

archives:
  - &archive
    id: loopx-fleet
    ids: [loopx-fleet]
    name_template: "{{ .Binary }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    wrap_in_directory: true
    format_overrides:
      - { goos: windows, formats: [zip] }
    builds_info: { owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}" }
    files:
      - &top { src: "{README.md,CHANGELOG.md,CONTRIBUTING.md,LICENSE*}", info: &info { owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}" } }
      - &docs { src: docs, info: *info }
      - { src: bin/release/loopx-fleet.notices, dst: THIRD_PARTY_NOTICES.txt, info: *info }
  - <<: *archive
    id: loopx-migrate
    ids: [loopx-migrate]
    files:
      - *top
      - *docs
      - { src: bin/release/loopx-migrate.notices, dst: THIRD_PARTY_NOTICES.txt, info: *info }
      - { src: bin/release/man/*, dst: man/man1, info: *info }
      - { src: bin/release/completions/*, dst: completions, info: *info }

sboms:
  - artifacts: binary
    cmd: ../bin/release/sbom
    args: [$artifact, $document]
    documents: ['{{ trimsuffix .Binary ".exe" }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}.cdx.json']

checksum:
  name_template: SHA256SUMS
  extra_files: [{ glob: ./dist/*.whl }]

changelog:
  disable: true

release:
  disable: true
