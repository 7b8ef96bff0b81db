# SPDX-License-Identifier: MIT
# Everything that is special about a static link. The ordinary build does not read this file.
#
# The release is static so that it runs on any Linux, and because loading the shared libraries would slow down
# every run. The tests start klock many thousand times, so KLOCK_DEV links the same archives, beside a shared C
# library. An option that only serves speed must save 2 % of a run.

# Sets `variable` to the paths of libNAME.a for the NAMEs that follow, and `obstacle` if one is missing.
function(klock_find_archives variable directories)
  set(paths)
  foreach(name IN LISTS ARGN)
    unset(path)
    find_library(path lib${name}.a HINTS ${directories} NO_CACHE)
    if(NOT path)
      set(obstacle "lib${name}.a is missing" PARENT_SCOPE)
    endif()
    list(APPEND paths ${path})
  endforeach()
  set(${variable} ${paths} PARENT_SCOPE)
endfunction()

# Replaces `libpq_archives` with copies that call store/postgres/wire/library.cpp in place of three functions. The linker's
# --wrap would redirect the calls of klock and OpenSSL too.
function(klock_redirect_libpq)
  set(redirections
      # The PG* variables belong to the job, and libpq has no parameter that overrides PGSERVICE or PGTZ.
      --redefine-sym getenv=klock_libpq_getenv
      # A static program must not load the modules of the name service.
      --redefine-sym getpwuid_r=klock_libpq_getpwuid_r
      # A login by SCRAM would look this algorithm up some thousand times, and the run would take a quarter longer.
      --redefine-sym EVP_sha256=klock_libpq_sha256)
  set(copies)
  foreach(archive IN LISTS libpq_archives)
    cmake_path(GET archive FILENAME name)
    set(copy ${PROJECT_BINARY_DIR}/${name})
    execute_process(COMMAND ${CMAKE_OBJCOPY} --enable-deterministic-archives ${redirections} ${archive} ${copy}.new
                    RESULT_VARIABLE status)
    if(NOT status EQUAL 0)
      set(obstacle "objcopy cannot rewrite ${archive}" PARENT_SCOPE)
      return()
    endif()
    file(COPY_FILE ${copy}.new ${copy} ONLY_IF_DIFFERENT)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${archive})
    list(APPEND copies ${copy})
  endforeach()
  set(libpq_archives ${copies} PARENT_SCOPE)
endfunction()

# Sets `obstacle` unless a small program can be linked, so that nobody compiles all of klock in vain. The system may lack a
# static C or C++ library, and its libpq may need more than library.cpp supplies.
function(klock_try_link)
  set(inputs ${libpq_archives} ${openssl_archives})
  if(KLOCK_STATIC)
    list(APPEND inputs -static)
  endif()
  set(attempt ${libpq_VERSION} ${openssl_VERSION} ${inputs})
  if(attempt STREQUAL KLOCK_LINKED_BEFORE)
    return()
  endif()
  set(trial ${PROJECT_BINARY_DIR}/trial_link)
  file(WRITE ${trial}/main.cpp "#include <libpq-fe.h>\nint main() { PQconnectStart(\"\"); }\n")
  try_compile(linked ${trial} SOURCES ${trial}/main.cpp ${PROJECT_SOURCE_DIR}/src/store/postgres/wire/library.cpp
              CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${PROJECT_SOURCE_DIR}/src;${libpq_INCLUDE_DIRS};${openssl_INCLUDE_DIRS}"
              COMPILE_DEFINITIONS -DKLOCK_STATIC_LIBPQ LINK_LIBRARIES ${inputs} OUTPUT_VARIABLE output)
  if(linked)
    set(KLOCK_LINKED_BEFORE "${attempt}" CACHE INTERNAL "")
  elseif(output MATCHES "(undefined reference|multiple definition|cannot find|error:)[^\n]*")
    set(obstacle "${CMAKE_MATCH_0}" PARENT_SCOPE)
  else()
    set(obstacle "a trial link failed" PARENT_SCOPE)
  endif()
endfunction()

set(obstacle "")
# Debian 12 has two of libpq's archives only in the server's package, from which packaging/fetch-libpq unpacks them.
string(REGEX MATCH "^[0-9]+" major ${libpq_VERSION})
set(places ${libpq_LIBRARY_DIRS} ${libpq_LIBDIR} ${libpq_LIBDIR}/../postgresql/${major}/lib ${PROJECT_SOURCE_DIR}/build/libpq)
klock_find_archives(libpq_archives "${places}" pq pgcommon_shlib pgport_shlib)
foreach(library hiredis libmd libutf8proc libxxhash openssl)
  klock_find_archives(${library}_archives "${${library}_LIBRARY_DIRS}" ${${library}_STATIC_LIBRARIES})
endforeach()
if(NOT obstacle)
  klock_redirect_libpq()
endif()
if(NOT obstacle)
  klock_try_link()
endif()
if(obstacle)
  if(KLOCK_STATIC AND NOT KLOCK_STATIC STREQUAL "IF_POSSIBLE")
    message(FATAL_ERROR "No static link: ${obstacle}. On Debian and Ubuntu, run `packaging/install-packages build`.")
  endif()
  message(STATUS "No static link: ${obstacle}")  # packaging/quickstart reads this line.
  return()
endif()

list(APPEND libpq_archives ${openssl_archives})
foreach(library hiredis libmd libpq libutf8proc libxxhash openssl)
  set_target_properties(PkgConfig::${library} PROPERTIES INTERFACE_LINK_LIBRARIES "${${library}_archives}")
endforeach()
target_compile_definitions(klock_store_postgres PRIVATE KLOCK_STATIC_LIBPQ)
if(NOT KLOCK_STATIC)
  return()
endif()

# Fixed addresses need no relocations at the start. A section for each function and variable lets the linker drop the unused
# ones, which are 0.6 MB, and order the others.
get_directory_property(targets DIRECTORY src BUILDSYSTEM_TARGETS)
set_property(TARGET ${targets} APPEND PROPERTY COMPILE_OPTIONS -fno-pie -ffunction-sections -fdata-sections)
target_link_options(klock PRIVATE -static -no-pie LINKER:--gc-sections)

# A run has fewer page faults, and takes a tenth less time, if all that it touches lies side by side. tests/bench/hot_sections.py
# finds that order with the help of the map. Not every linker can read the script.
set(order ${PROJECT_SOURCE_DIR}/packaging/hot_sections.ld)
include(CheckLinkerFlag)
check_linker_flag(CXX "-static;LINKER:-T,${order}" KLOCK_CAN_ORDER_SECTIONS)
target_link_options(klock PRIVATE LINKER:-Map,$<TARGET_FILE:klock>.map)
if(KLOCK_CAN_ORDER_SECTIONS)
  target_link_options(klock PRIVATE LINKER:-T,${order})
  set_target_properties(klock PROPERTIES LINK_DEPENDS ${order})
endif()
