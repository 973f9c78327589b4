//! Confines the process. This is the security boundary; the checks of a statement only give better messages.
//!
//! Landlock limits the files that can be opened, created, renamed and removed. It does not cover changes of a file's
//! mode, owner, times and attributes, nor, before its later versions, truncation, sockets, `ioctl` and signals. The
//! seccomp filter covers those by allowing only the calls listed here. Both apply to the calling thread and those that
//! it starts, so the process must not have another thread yet.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;

use landlock::{
    ABI, Access, AccessFs, AccessNet, PathBeneath, PathFd, Ruleset, RulesetAttr,
    RulesetCreatedAttr, RulesetStatus, Scope, make_bitflags,
};
use libc::c_long;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule,
};

#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    #[error(
        "the kernel does not offer Landlock (it needs Linux 5.13 with Landlock enabled, and a container must allow its system calls)"
    )]
    NoLandlock,
    #[error("Landlock failed: {0}")]
    Landlock(#[from] landlock::RulesetError),
    #[error("Landlock failed: {0}")]
    Path(#[from] landlock::PathFdError),
    #[error("the seccomp filter cannot be built: {0}")]
    Filter(#[from] BackendError),
    #[error("the seccomp filter cannot be installed: {0}")]
    Seccomp(#[from] seccompiler::Error),
    #[error("capabilities cannot be dropped: {0}")]
    Capabilities(io::Error),
    #[error("a thread was started before it")]
    Threads,
}

/// Calls that are allowed with any arguments.
#[rustfmt::skip]
const ALLOWED: &[c_long] = &[
    // Memory
    libc::SYS_brk, libc::SYS_munmap, libc::SYS_mremap, libc::SYS_madvise, libc::SYS_membarrier,
    // Open descriptors
    libc::SYS_read, libc::SYS_readv, libc::SYS_pread64, libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64,
    libc::SYS_lseek, libc::SYS_close, libc::SYS_dup, libc::SYS_fstat, libc::SYS_fstatfs, libc::SYS_fsync,
    libc::SYS_fdatasync, libc::SYS_ftruncate, libc::SYS_flock, libc::SYS_getdents64, libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    // Paths: Landlock checks those that change something
    libc::SYS_mkdirat, libc::SYS_unlinkat, libc::SYS_renameat2, libc::SYS_newfstatat, libc::SYS_statx, libc::SYS_statfs,
    libc::SYS_faccessat, libc::SYS_faccessat2, libc::SYS_readlinkat, libc::SYS_getcwd,
    // Waiting
    libc::SYS_futex, libc::SYS_ppoll, libc::SYS_pipe2, libc::SYS_eventfd2, libc::SYS_epoll_create1, libc::SYS_epoll_ctl,
    libc::SYS_epoll_pwait, libc::SYS_timerfd_create, libc::SYS_timerfd_settime, libc::SYS_nanosleep,
    libc::SYS_clock_nanosleep, libc::SYS_sched_yield, libc::SYS_restart_syscall,
    // Threads and their signals. The first filter answers clone3.
    libc::SYS_clone3, libc::SYS_set_robust_list, libc::SYS_rseq, libc::SYS_exit, libc::SYS_exit_group,
    libc::SYS_rt_sigaction, libc::SYS_rt_sigprocmask, libc::SYS_rt_sigreturn, libc::SYS_sigaltstack,
    // Facts about the process and the machine
    libc::SYS_getpid, libc::SYS_gettid, libc::SYS_getuid, libc::SYS_geteuid, libc::SYS_getgid, libc::SYS_getegid,
    libc::SYS_getrusage, libc::SYS_getcpu, libc::SYS_sched_getaffinity, libc::SYS_uname, libc::SYS_sysinfo,
    libc::SYS_clock_gettime, libc::SYS_clock_getres, libc::SYS_gettimeofday, libc::SYS_getrandom,
];

/// The older forms of the calls above.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
const ALLOWED_ON_ARCHITECTURE: &[c_long] = &[
    libc::SYS_stat, libc::SYS_lstat, libc::SYS_access, libc::SYS_readlink, libc::SYS_mkdir, libc::SYS_rmdir,
    libc::SYS_unlink, libc::SYS_rename, libc::SYS_renameat, libc::SYS_poll, libc::SYS_pipe, libc::SYS_epoll_wait,
    libc::SYS_time,
];

/// `renameat`, for which the `libc` crate has no name on every aarch64 target.
#[cfg(target_arch = "aarch64")]
const ALLOWED_ON_ARCHITECTURE: &[c_long] = &[38];

type Rules = BTreeMap<c_long, Vec<SeccompRule>>;

/// Confines the process to its working directory and the descriptors that it has or receives.
pub fn enter(control_socket: RawFd) -> Result<(), SandboxError> {
    if std::fs::read_dir("/proc/self/task").is_ok_and(|threads| threads.count() > 1) {
        return Err(SandboxError::Threads);
    }
    restrict_files()?;
    drop_capabilities().map_err(SandboxError::Capabilities)?;
    // A filter cannot see the flags of clone3. With this answer, the C library falls back to clone.
    let clone3 = Rules::from([(libc::SYS_clone3, Vec::new())]);
    install(
        clone3,
        SeccompAction::Errno(libc::ENOSYS as u32),
        SeccompAction::Allow,
    )?;
    install(
        allowed_calls(control_socket)?,
        SeccompAction::Allow,
        SeccompAction::Errno(libc::EPERM as u32),
    )
}

fn restrict_files() -> Result<(), SandboxError> {
    // What an older kernel lacks is left out.
    let abi = ABI::V6;
    let directory_access = make_bitflags!(AccessFs::{
        ReadFile | WriteFile | Truncate | ReadDir | MakeReg | MakeDir | RemoveFile | RemoveDir | Refer
    });
    let status = Ruleset::default()
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::from_all(abi))?
        .scope(Scope::from_all(abi))?
        .create()?
        .add_rule(PathBeneath::new(PathFd::new(".")?, directory_access))?
        // The C library finds the bounds of the main thread's stack there.
        .add_rule(PathBeneath::new(
            PathFd::new("/proc/self/maps")?,
            AccessFs::ReadFile,
        ))?
        .add_rule(PathBeneath::new(
            PathFd::new("/dev/urandom")?,
            AccessFs::ReadFile,
        ))?
        .restrict_self()?;
    if status.ruleset == RulesetStatus::NotEnforced {
        return Err(SandboxError::NoLandlock);
    }
    Ok(())
}

/// A node that runs as root passes all capabilities on. Without `execve` they cannot be regained.
fn drop_capabilities() -> io::Result<()> {
    const VERSION_3: u32 = 0x2008_0522;
    let mut header = [VERSION_3, 0];
    let sets = [0_u32; 6];
    // SAFETY: `header` has the layout of `__user_cap_header_struct`, and `sets` that of the two
    // `__user_cap_data_struct` that version 3 reads. Both outlive the call.
    match unsafe { libc::syscall(libc::SYS_capset, header.as_mut_ptr(), sets.as_ptr()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn allowed_calls(control_socket: RawFd) -> Result<Rules, BackendError> {
    let rule = |argument: u8, operator: SeccompCmpOp, value: i32| {
        let condition =
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, operator, value as u64)?;
        SeccompRule::new(vec![condition])
    };
    let one_of = |argument: u8, values: &[i32]| -> Result<Vec<_>, _> {
        values
            .iter()
            .map(|value| rule(argument, SeccompCmpOp::Eq, *value))
            .collect()
    };
    let bits = |argument: u8, mask: i32, value: i32| {
        rule(argument, SeccompCmpOp::MaskedEq(mask as u64), value)
    };
    // Before its third version, Landlock lets a file be truncated by an open that does not write.
    let open = |flags: u8| -> Result<Vec<_>, BackendError> {
        Ok(vec![
            bits(flags, libc::O_TRUNC, 0)?,
            bits(flags, libc::O_ACCMODE, libc::O_WRONLY)?,
            bits(flags, libc::O_ACCMODE, libc::O_RDWR)?,
        ])
    };
    // Not F_SETOWN, which directs signals to another process.
    let commands = [
        libc::F_GETFD,
        libc::F_SETFD,
        libc::F_GETFL,
        libc::F_SETFL,
        libc::F_DUPFD_CLOEXEC,
        libc::F_GETPIPE_SZ,
        libc::F_SETPIPE_SZ,
    ];
    let engine_pid = rustix::process::getpid().as_raw_pid();

    let unconditional = ALLOWED.iter().chain(ALLOWED_ON_ARCHITECTURE);
    let mut rules: Rules = unconditional.map(|call| (*call, Vec::new())).collect();
    rules.extend([
        (libc::SYS_openat, open(2)?),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, open(1)?),
        (libc::SYS_mmap, vec![bits(2, libc::PROT_EXEC, 0)?]),
        (libc::SYS_mprotect, vec![bits(2, libc::PROT_EXEC, 0)?]),
        (
            libc::SYS_clone,
            vec![bits(0, libc::CLONE_THREAD, libc::CLONE_THREAD)?],
        ),
        (libc::SYS_fcntl, one_of(1, &commands)?),
        (
            libc::SYS_prctl,
            one_of(0, &[libc::PR_SET_NAME, libc::PR_GET_NAME])?,
        ),
        (libc::SYS_prlimit64, one_of(0, &[0])?),
        (libc::SYS_tgkill, one_of(0, &[engine_pid])?),
        // A connected stream socket takes no address.
        (libc::SYS_sendmsg, one_of(0, &[control_socket])?),
        (libc::SYS_sendto, one_of(0, &[control_socket])?),
    ]);
    Ok(rules)
}

fn install(rules: Rules, listed: SeccompAction, others: SeccompAction) -> Result<(), SandboxError> {
    let filter = SeccompFilter::new(rules, others, listed, std::env::consts::ARCH.try_into()?)?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}
