# docs/internals/CONTRIBUTING.md lists the steps that come before the tag.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: write

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with released.txt
        if: ${{ !contains(github.ref_name, '-') }}
        run: echo "${GITHUB_REF_NAME#v}" | diff - cmd/varve/released.txt
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # A release takes no compiled code from other runs.
      - name: Make room for the build cache of eight targets
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: make release
        env:
          VERSION: ${{ github.ref_name }}
          MAINTAINER: ${{ vars.MAINTAINER }}
      - name: Publish dist/
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --prerelease="$PRERELEASE" \
            --title "Varve ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
