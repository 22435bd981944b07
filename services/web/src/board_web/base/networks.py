"""Groups IP addresses into the networks that a limit applies to."""

import ipaddress

IPV6_PREFIX = 64  # One customer usually has a whole IPv6 network of this size.


def network_of(address: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    """Return the IPv4 address or the IPv6 /64 as a network. Visitors without a valid address share one."""
    try:
        ip = ipaddress.ip_address(address)
    except ValueError:
        return ipaddress.ip_network("0.0.0.0")
    if isinstance(ip, ipaddress.IPv6Address) and ip.ipv4_mapped is None:
        return ipaddress.ip_network((ip, IPV6_PREFIX), strict=False)
    return ipaddress.ip_network(getattr(ip, "ipv4_mapped", ip))  # `::ffff:1.2.3.4` counts as `1.2.3.4`.
