# SPDX-License-Identifier: MIT
# For the scripts that unpack packages below build/. Nothing is installed, and the system's apt is not touched. Source it in the
# top directory. A failure ends the script with status 70.

mkdir -p build
log=$PWD/build/$(basename "$0").log
: >"$log"

fail() {
  echo "$0: $*" >&2
  cat "$log" >&2
  exit 70
}

# [architecture=ARCH] unpack SUITE DIRECTORY PACKAGE...: these packages of Debian, without what they depend on.
unpack() {
  local suite=$1 directory=$2 state=$2.apt keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  local architecture=${architecture:-$(dpkg --print-architecture)}
  shift 2
  local apt=(apt-get -qq -o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=/dev/null
    -o "Dir::State::lists=$state/lists" -o Dir::State::status=/dev/null -o "Dir::Cache=$state/cache" -o Acquire::Languages=none
    -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture" -o "APT::Sandbox::User=$(id -un)")
  [[ -r $keyring ]] || fail "no $keyring (package debian-archive-keyring)"
  mkdir -p "$state"/{lists,cache/archives}/partial "$state/debs"
  echo "deb [signed-by=$keyring] http://deb.debian.org/debian $suite main" >"$state/sources.list"
  "${apt[@]}" -o APT::Update::Error-Mode=any update >>"$log" 2>&1 || fail "apt-get update failed"
  (cd "$state/debs" && "${apt[@]}" download "$@") >>"$log" 2>&1 || fail "apt-get download failed"
  for package in "$state"/debs/*.deb; do
    dpkg -x "$package" "$directory" 2>>"$log" || fail "can't unpack $package"
  done
  rm -r "$state"
}

# Without it the tests of what only conda-forge has are left out; with CI=true that is a failure.
has_micromamba() {
  command -v micromamba >/dev/null && return
  [[ ${CI:-} != true ]] || fail "micromamba is missing"
  echo "$0: micromamba is missing, so what comes from conda-forge is left out" >&2
  return 1
}

# conda_forge PACKAGE=VERSION DIRECTORY: into DIRECTORY/root.
conda_forge() {
  micromamba create --quiet --yes --channel conda-forge --prefix "$2/root" "$1" >>"$log" 2>&1 || fail "micromamba failed"
}

# once DIRECTORY COMMAND...: unless it is there, COMMAND fills it, and gets its path as the last word. All or nothing.
once() {
  local directory=$1
  shift
  [[ ! -e $directory ]] || return 0
  local made
  made=$(dirname "$directory")/.new
  rm -rf "$made"
  mkdir -p "$made"
  "$@" "$made"
  mv "$made" "$directory"
}
