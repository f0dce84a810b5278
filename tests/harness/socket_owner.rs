//! Finds the process that owns one end of a loopback TCP connection.

use std::io::Read as _;
use std::net::{SocketAddr, SocketAddrV4};

use socket2::{Socket, Type};

const AF_INET: u8 = 2;
const AF_NETLINK: i32 = 16;
const IPPROTO_TCP: u8 = 6;
const NETLINK_SOCK_DIAG: i32 = 4;
const NLM_F_REQUEST: u16 = 1;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// Size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offset of `idiag_inode` in a response.
const INODE_OFFSET: usize = 84;

/// The inode of the IPv4 socket between these addresses. The local address alone is ambiguous: the kernel reuses a port while
/// an earlier connection from it is in TIME_WAIT.
pub(crate) fn inode(local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let (SocketAddr::V4(local), SocketAddr::V4(remote)) = (local, remote) else { return None };
    query_kernel(local, remote).or_else(|| search_table(local, remote))
}

/// Whether the process has this socket open.
pub(crate) fn is_owner(pid: u32, inode: u32) -> bool {
    let Ok(files) = std::fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    let name = format!("socket:[{inode}]");
    files.flatten().any(|file| std::fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == name.as_str()))
}

/// A constant-time lookup; see sock_diag(7).
fn query_kernel(local: SocketAddrV4, remote: SocketAddrV4) -> Option<u32> {
    let header = [&REQUEST_BYTES.to_ne_bytes()[..], &SOCK_DIAG_BY_FAMILY.to_ne_bytes(), &NLM_F_REQUEST.to_ne_bytes(), &[0; 8]];
    let (all_states, any_interface, no_cookie) = ([0xff; 4], [0; 4], [0xff; 8]);
    let ports = [local, remote].map(|end| end.port().to_be_bytes()).concat();
    let hosts = [local, remote].map(|end| [&end.ip().octets()[..], &[0; 12]].concat()).concat();
    let request = [&header.concat()[..], &[AF_INET, IPPROTO_TCP, 0, 0], &all_states, &ports, &hosts, &any_interface, &no_cookie];
    let mut socket = Socket::new(AF_NETLINK.into(), Type::DGRAM, Some(NETLINK_SOCK_DIAG.into())).ok()?;
    socket.send(&request.concat()).ok()?;
    let mut response = [0; 512];
    let length = socket.read(&mut response).ok()?;
    let inode = response[..length].get(INODE_OFFSET..)?.first_chunk()?;
    (response[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes()).then_some(u32::from_ne_bytes(*inode))
}

/// For kernels without sock_diag. Concurrent tests leave thousands of rows in the table, so reading it is slow.
fn search_table(local: SocketAddrV4, remote: SocketAddrV4) -> Option<u32> {
    let ends = [local, remote].map(|end| format!("{:08X}:{:04X}", u32::from_ne_bytes(end.ip().octets()), end.port()));
    let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
    table.split_once(&ends.join(" "))?.1.split_whitespace().nth(6)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn a_socket_is_found_by_both_ends_of_its_connection() -> anyhow::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let stream = TcpStream::connect(listener.local_addr()?)?;
        let [local, remote] =
            [stream.local_addr()?, stream.peer_addr()?].map(|end| SocketAddrV4::new(Ipv4Addr::LOCALHOST, end.port()));
        let file = std::fs::File::from(OwnedFd::from(stream));
        let expected = u32::try_from(file.metadata()?.ino())?;
        assert_eq!(inode(local.into(), remote.into()), Some(expected));
        // The table is no snapshot: a read can miss a row while other sockets close.
        assert_eq!((0..10).find_map(|_| search_table(local, remote)), Some(expected));
        assert_eq!(inode(local.into(), local.into()), None);
        assert!(is_owner(std::process::id(), expected));
        Ok(())
    }
}
