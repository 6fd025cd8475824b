# node/package/rpm passes the version, the texts and the files of the Debian package to this recipe.

# The files are final, so nothing may strip, compress or index them again.
%global __os_install_post %{nil}
%global _build_id_links none
%global debug_package %{nil}
# gzip, the default of Debian's rpmbuild, takes several times as long.
%global _binary_payload w7.zstdio

Name: tenure
Version: %{tenure_version}
Release: %{tenure_release}
Summary: %{getenv:TENURE_SUMMARY}
License: MIT OR Apache-2.0
# The service reloads with kill of util-linux, and `tenure join` can need usermod of shadow-utils.
Requires: shadow-utils, systemd, util-linux
Requires(post): systemd
# The clients of Kerberos and LDAP, for a domain.
Recommends: cyrus-sasl-gssapi, krb5-workstation, openldap-clients, rsync

%description
%{getenv:TENURE_DESCRIPTION}

%install
cp -a "%{tenure_tree}/." "%{buildroot}"

# No script enables, starts or restarts the node, because a cluster's nodes have to take turns.
%post
systemd-sysusers tenure.conf

# The argument counts the versions that stay installed, so 0 means a removal.
%preun
if [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl stop tenure.service || true
    fi
    systemctl --no-reload --quiet disable tenure.service || true
fi

%postun
# rpm renames a changed configuration. The node's data stays, and is of no use without it.
if [ "$1" = 0 ] && [ -e /etc/tenure/tenure.toml.rpmsave ] && [ ! -e /etc/tenure/tenure.toml ]; then
    mv /etc/tenure/tenure.toml.rpmsave /etc/tenure/tenure.toml
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi

%files -f %{tenure_files}
