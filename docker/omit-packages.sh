#!/bin/sh
# Keeps apt from installing dependencies that an image never uses: `omit-packages.sh PACKAGE...`, after `apt-get update`.
# Like Debian's equivs, it installs an empty package that provides them. A package that this architecture lacks is ignored.
set -eu
provided=$(apt-cache show --no-all-versions "$@" | awk '
    $1 == "Package:" { name = $2 }
    $1 == "Version:" { printf "%s%s (= %s)", separator, name, $2; separator = ", " }
')
package=$(mktemp --directory)
install --directory --mode=0755 "$package/DEBIAN"
chmod 0755 "$package"
cat >"$package/DEBIAN/control" <<END
Package: bookstore-omitted
Version: 1
Architecture: all
Maintainer: The bookstore
Description: Stands in for unused dependencies
Provides: $provided
END
dpkg-deb --build "$package" "$package.deb"
dpkg --install "$package.deb"
rm -r "$package" "$package.deb"
