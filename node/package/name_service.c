/* This is linked into the static program only.
 *
 * A static glibc would load the modules that the host's nsswitch.conf names, and with them the host's own glibc. That can crash unless both have one version.
 * So the program uses only the two modules that are built in. */
#include <nss.h>

__attribute__((constructor)) static void use_only_built_in_modules(void)
{
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("hosts", "files dns");
}
